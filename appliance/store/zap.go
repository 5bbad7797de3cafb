package store

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// zapLogger passes the engine's warnings and errors on to log; its information is noise to an operator. ends hears of
// the error with which the engine ends the process.
func zapLogger(log *slog.Logger, ends func(error)) *zap.Logger {
	return zap.New(newBridge(log.With("part", "store engine")),
		zap.WithFatalHook(lastWords{ends, func(string) { os.Exit(1) }}),
		zap.WithPanicHook(lastWords{ends, func(message string) { panic(message) }}))
}

// lastWords is what happens after an entry with which the engine gives up.
type lastWords struct {
	tell func(error)
	end  func(message string)
}

// OnWrite tells why, and ends what the engine wants ended.
func (w lastWords) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	message := entry.Message
	for _, field := range fields {
		if cause, ok := field.Interface.(error); ok {
			message += ": " + cause.Error()
		}
	}
	if w.tell != nil {
		w.tell(errors.New("the store's engine ended: " + message))
	}
	w.end(message)
}

// bridge is a zapcore.Core over slog.
type bridge struct {
	log  *slog.Logger
	said *said
}

func newBridge(log *slog.Logger) *bridge { return &bridge{log, &said{last: map[string]time.Time{}}} }

// said keeps the engine from repeating a warning every few seconds, as it does about a member that is away.
type said struct {
	mu   sync.Mutex
	last map[string]time.Time // by message, of which the engine has a fixed number
}

func (s *said) again(message string, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last, ok := s.last[message]; ok && now.Sub(last) < 10*time.Minute {
		return true
	}
	s.last[message] = now
	return false
}

func (b *bridge) Enabled(level zapcore.Level) bool { return level >= zapcore.WarnLevel }

func (b *bridge) With(fields []zapcore.Field) zapcore.Core {
	return &bridge{log: b.log.With(pairs(fields)...), said: b.said}
}

// expected are warnings about ports and tokens that this store does not have.
func expected(message string) bool {
	return strings.HasPrefix(message, "Running http and grpc server on single port") ||
		strings.HasPrefix(message, "simple token is not")
}

func (b *bridge) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if b.Enabled(entry.Level) && !expected(entry.Message) &&
		(entry.Level > zapcore.WarnLevel || !b.said.again(entry.Message, entry.Time)) {
		return checked.AddCore(entry, b)
	}
	return checked
}

func (b *bridge) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	level := slog.LevelWarn
	if entry.Level >= zapcore.ErrorLevel {
		level = slog.LevelError
	}
	b.log.Log(context.Background(), level, entry.Message, pairs(fields)...)
	return nil
}

func (b *bridge) Sync() error { return nil }

func pairs(fields []zapcore.Field) []any {
	encoder := zapcore.NewMapObjectEncoder()
	for _, field := range fields {
		field.AddTo(encoder)
	}
	out := make([]any, 0, 2*len(encoder.Fields))
	for key, value := range encoder.Fields {
		out = append(out, key, value)
	}
	return out
}
