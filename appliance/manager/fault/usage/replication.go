package usage

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/store"
	"roost/images/sleep"
)

// Route is the path at which a controller serves [Manager.Export] to the others.
const Route = "/v1/node/graphs" // frozen: a route

// responseTimeout keeps a controller that is down from delaying the next copy from the others.
const responseTimeout = 5 * time.Second

// clockStep is the time between two copies from which the clock counts as stepped.
const clockStep = 5 * time.Minute

// Export writes a line with a cursor, and then the rows that changed after an earlier cursor. If that is empty, or
// from before a restart of this controller, it writes all rows.
func (m *Manager) Export(w io.Writer, cursor string) error {
	var after uint64
	if text, ok := strings.CutPrefix(cursor, m.session+"-"); ok {
		after, _ = strconv.ParseUint(text, 10, 64)
	}
	_, revision := m.history().state()
	if _, err := fmt.Fprintf(w, "%s-%d\n", m.session, revision); err != nil {
		return err
	}
	return m.history().write(w, after)
}

// Replicate runs on every controller until ctx ends. It copies the changes of the other controllers, and stores the
// history.
func (m *Manager) Replicate(ctx context.Context) error {
	cursors := map[string]*string{}
	saved := time.Now()
	failing := false
	save := func() {
		err := m.file.save(m.history())
		if err != nil && !failing {
			m.config.Log.Warn("cannot store the graphs; they remain in memory", "error", err)
		}
		saved = time.Now()
		failing = err != nil
	}
	defer save()
	for {
		m.synchronize(ctx, cursors)
		if time.Since(saved) > saveInterval-pullInterval/2 {
			save()
		}
		if !sleep.Aligned(ctx, pullInterval) {
			return nil
		}
	}
}

// synchronize drops the history of forgotten hosts, and pulls from each other controller. Failures are normal: a
// controller can be down.
func (m *Manager) synchronize(ctx context.Context, cursors map[string]*string) {
	ctx, cancel := context.WithTimeout(ctx, 2*pullInterval)
	defer cancel()
	h := m.history()
	now := m.config.Now().Round(0)
	if now.Sub(m.synchronized).Abs() > clockStep {
		clear(cursors) // a wrong clock may have rejected or overwritten rows
	}
	m.synchronized = now
	var controllers []string
	known := map[string]bool{cephSubject: true}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		if site := store.Sites().Get(tx, "site"); site != nil && m.config.Transport != nil {
			controllers = slices.Compact(slices.Sorted(slices.Values(site.Controllers)))
		}
		for _, id := range store.Hosts().IDs(tx) {
			known[id] = true
		}
		return nil
	})
	if err != nil {
		return
	}
	for _, vm := range h.newestVMs() {
		known[vm] = true
	}
	h.retain(func(subject string) bool { return known[subject] })
	var pulls sync.WaitGroup
	defer pulls.Wait()
	for _, controller := range slices.DeleteFunc(controllers, func(c string) bool { return c == m.config.Self }) {
		if cursors[controller] == nil {
			cursors[controller] = new(string)
		}
		cursor := cursors[controller]
		pulls.Go(func() {
			if err := m.pull(ctx, controller, cursor); err != nil {
				m.config.Log.Debug("cannot copy the graphs", "controller", controller, "error", err)
			}
		})
	}
}

// pull merges a controller's changes, and advances the cursor if all have arrived.
func (m *Manager) pull(ctx context.Context, controller string, cursor *string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unreachable := time.AfterFunc(responseTimeout, cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet,
		controller+Route+"?after="+url.QueryEscape(*cursor), nil)
	if err != nil {
		return err
	}
	response, err := m.config.Transport.RoundTrip(request)
	unreachable.Stop()
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("it responds with %s", response.Status)
	}
	in := bufio.NewReader(response.Body)
	line, err := in.ReadSlice('\n')
	if err != nil {
		return err
	}
	next := strings.TrimSpace(string(line))
	if _, err = m.history().read(in, m.config.Now()); err == nil {
		*cursor = next
	}
	return err
}
