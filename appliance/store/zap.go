package store

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// zapLogger forwards etcd's warnings and errors to log. Its informational messages are noise to an operator. onFatal
// receives the error with which etcd exits the process.
func zapLogger(log *slog.Logger, onFatal func(error)) *zap.Logger {
	return zap.New(newBridge(log.With("part", "store engine")),
		zap.WithFatalHook(fatalHook{onFatal, func(string) { os.Exit(1) }}),
		zap.WithPanicHook(fatalHook{onFatal, func(message string) { panic(message) }}))
}

// fatalHook runs after a fatal or panic log entry of etcd.
type fatalHook struct {
	report func(error)
	end    func(message string)
}

// OnWrite reports the cause, and then exits or panics.
func (w fatalHook) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	message := entry.Message
	for _, field := range fields {
		if cause, ok := field.Interface.(error); ok {
			message += ": " + cause.Error()
		}
	}
	if w.report != nil {
		w.report(errors.New("the store (etcd) exited: " + message))
	}
	w.end(message)
}

// bridge is a zapcore.Core over slog.
type bridge struct {
	log     *slog.Logger
	limiter *warnLimiter
}

func newBridge(log *slog.Logger) *bridge {
	return &bridge{log, &warnLimiter{last: map[string]time.Time{}}}
}

// warnLimiter suppresses warnings that etcd repeats every few seconds, such as those about an unreachable member.
type warnLimiter struct {
	mu   sync.Mutex
	last map[string]time.Time // times by message; etcd has a fixed set of messages
}

func (s *warnLimiter) suppress(message string, now time.Time) bool {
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
	return &bridge{log: b.log.With(pairs(fields)...), limiter: b.limiter}
}

// expected reports whether a warning is about ports or tokens that this store does not use.
func expected(message string) bool {
	return strings.HasPrefix(message, "Running http and grpc server on single port") ||
		strings.HasPrefix(message, "simple token is not")
}

func (b *bridge) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if b.Enabled(entry.Level) && !expected(entry.Message) &&
		(entry.Level > zapcore.WarnLevel || !b.limiter.suppress(entry.Message, entry.Time)) {
		return checked.AddCore(entry, b)
	}
	return checked
}

func (b *bridge) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	if entry.Level == zapcore.WarnLevel && slices.ContainsFunc(fields, isOfNewDatabase) {
		return nil
	}
	level := slog.LevelWarn
	if entry.Level >= zapcore.ErrorLevel {
		level = slog.LevelError
	}
	b.log.Log(context.Background(), level, entry.Message, pairs(fields)...)
	return nil
}

// isOfNewDatabase reports whether a field is the error of etcd's version checks before the first commit.
func isOfNewDatabase(field zapcore.Field) bool {
	err, ok := field.Interface.(error)
	return ok && strings.HasSuffix(err.Error(), "missing term information")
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
