package main

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// watchLists measures the verbs that follow a list, on a site where nothing happens.
func watchLists(ctx context.Context, t *target) (rows []Row, err error) {
	for _, line := range []string{"host list --watch", "alarm list --watch"} {
		t.bench.say("roost %s", line)
		c, err := t.measure(ctx, task{run: func(ctx context.Context) (time.Duration, error) {
			return t.keepRunning(ctx, line)
		}})
		if err != nil {
			return rows, err
		}
		note := fmt.Sprintf("with the first list, in %d requests", c.requests)
		rows = append(rows, Row{
			What: "a minute of roost " + line + ": traffic", Unit: Kilobytes,
			Results: []Result{sideOf(ours, float64(c.bytes)/1e3, note, nil)},
		})
	}
	return rows, nil
}

// keepRunning runs an endless verb for a minute, and returns its CPU time.
func (t *target) keepRunning(ctx context.Context, line string) (time.Duration, error) {
	limited, cancel := context.WithTimeout(ctx, watched)
	defer cancel()
	took, err := t.roost(limited, strings.Fields(line)...)
	switch {
	case limited.Err() != nil:
		return took, ctx.Err()
	case err == nil:
		return took, fmt.Errorf("roost %s has ended by itself", line)
	}
	return took, err
}
