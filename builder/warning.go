package builder

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"
)

// log returns the logger for the stages. Warnings and errors are also sent as events, because the user must see them.
func (w *Builder) log() *slog.Logger {
	w.logOnce.Do(func() {
		next := slog.DiscardHandler
		if w.Log != nil {
			next = w.Log.Handler()
		}
		w.logger = slog.New(warnings{next, func(text string) { w.watch(Event{Warning: true, Text: text}) }})
	})
	return w.logger
}

// warnings is a handler that forwards every record and also displays warnings as text.
type warnings struct {
	slog.Handler
	show func(text string)
}

func (h warnings) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || h.Handler.Enabled(ctx, level)
}

func (h warnings) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn {
		h.show(warningText(r))
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs and WithGroup keep the warnings of derived loggers.
func (h warnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warnings{h.Handler.WithAttrs(attrs), h.show}
}
func (h warnings) WithGroup(name string) slog.Handler {
	return warnings{h.Handler.WithGroup(name), h.show}
}

// warningText formats a record as a sentence: the message, its attributes, and the cause.
func warningText(r slog.Record) string {
	var about []string
	cause := ""
	r.Attrs(func(a slog.Attr) bool {
		value := a.Value.Resolve()
		switch {
		case a.Key == "cause":
			cause = ": " + value.String()
		case value.Kind() == slog.KindTime:
			about = append(about, a.Key+" "+value.Time().UTC().Format(time.DateTime)+" UTC")
		default:
			about = append(about, fmt.Sprintf("%s %v", a.Key, value))
		}
		return true
	})
	if len(about) > 0 {
		return r.Message + " (" + strings.Join(about, ", ") + ")" + cause
	}
	return r.Message + cause
}
