//go:build linux

package command

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"roost/images/bytesize"
	"roost/pxe"
)

// printBoot returns a function that prints one line for each boot event.
func printBoot(w io.Writer) func(pxe.Event) {
	return func(e pxe.Event) {
		line := fmt.Sprintf("%s  %s  %-12s", e.Time.Format(time.TimeOnly), e.Client.MAC, e.Kind)
		if e.File != "" {
			line += "  " + e.File
		}
		if e.Took > 0 {
			line += fmt.Sprintf("  %s in %.1f s", bytesize.Decimal(e.Bytes), e.Took.Seconds())
		}
		if e.Reason != "" {
			line += "  " + e.Reason
		}
		if e.Kind == pxe.ForeignDHCP {
			remedy := "use -i " + e.Client.Interface + "=proxy to run alongside it"
			if e.Foreign.Server.Is6() {
				remedy = "turn DHCPv6 off there"
			}
			line = fmt.Sprintf("%s  warning: another DHCP server, %s, is active on %s; %s",
				e.Time.Format(time.TimeOnly), e.Foreign.Server, e.Client.Interface, remedy)
		}
		fmt.Fprintln(w, line)
	}
}

// bootWarnings is a slog handler that prints warnings and errors in the style of printBoot. It drops lower levels,
// which printBoot already covers.
type bootWarnings struct {
	w     io.Writer
	attrs []slog.Attr
}

func (h bootWarnings) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h bootWarnings) Handle(_ context.Context, r slog.Record) error {
	var fields []string
	cause := ""
	add := func(a slog.Attr) bool {
		if a.Key == "error" {
			cause = ": " + a.Value.String()
		} else {
			fields = append(fields, a.Key+" "+a.Value.String())
		}
		return true
	}
	for _, a := range h.attrs {
		add(a)
	}
	r.Attrs(add)
	line := r.Time.Format(time.TimeOnly) + "  warning: " + r.Message
	if len(fields) > 0 {
		line += " (" + strings.Join(fields, ", ") + ")"
	}
	_, err := fmt.Fprintln(h.w, line+cause) // a single write keeps lines from interleaving
	return err
}

func (h bootWarnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return bootWarnings{h.w, append(h.attrs[:len(h.attrs):len(h.attrs)], attrs...)}
}

// WithGroup ignores groups: the output is for users, not for parsing.
func (h bootWarnings) WithGroup(string) slog.Handler { return h }
