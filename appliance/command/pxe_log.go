package command

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"roost/pxe"
)

// printBoot prints each step of each boot as a line.
func printBoot(w io.Writer) func(pxe.Event) {
	return func(e pxe.Event) {
		line := fmt.Sprintf("%s  %s  %-12s", e.Time.Format(time.TimeOnly), e.Client.MAC, e.Kind)
		if e.File != "" {
			line += "  " + e.File
		}
		if e.Took > 0 {
			line += fmt.Sprintf("  %.1f MB in %.1f s", float64(e.Bytes)/1e6, e.Took.Seconds())
		}
		if e.Reason != "" {
			line += "  " + e.Reason
		}
		if e.Kind == pxe.ForeignDHCP {
			line = fmt.Sprintf("%s  warning: another DHCP server, %s, answers on %s; serve with -i %s=proxy beside it",
				e.Time.Format(time.TimeOnly), e.Foreign.Server, e.Client.Interface, e.Client.Interface)
		}
		fmt.Fprintln(w, line)
	}
}

// bootWarnings is a log of what goes wrong, in lines like those of printBoot, which tells the rest.
type bootWarnings struct {
	w    io.Writer
	with []slog.Attr
}

func (h bootWarnings) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h bootWarnings) Handle(_ context.Context, r slog.Record) error {
	var about []string
	cause := ""
	add := func(a slog.Attr) bool {
		if a.Key == "error" {
			cause = ": " + a.Value.String()
		} else {
			about = append(about, a.Key+" "+a.Value.String())
		}
		return true
	}
	for _, a := range h.with {
		add(a)
	}
	r.Attrs(add)
	line := r.Time.Format(time.TimeOnly) + "  warning: " + r.Message
	if len(about) > 0 {
		line += " (" + strings.Join(about, ", ") + ")"
	}
	_, err := fmt.Fprintln(h.w, line+cause) // one write, so lines stay whole
	return err
}

func (h bootWarnings) WithAttrs(with []slog.Attr) slog.Handler {
	return bootWarnings{h.w, append(h.with[:len(h.with):len(h.with)], with...)}
}

// WithGroup is for programs; people read the lines.
func (h bootWarnings) WithGroup(string) slog.Handler { return h }
