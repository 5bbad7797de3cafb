package journal

import (
	"regexp"
	"strings"
)

// patterns match the log level of a line, either at its start or in a level field.
var patterns = []*regexp.Regexp{
	// klog (Kubernetes): E1220 10:00:00.123456 …
	regexp.MustCompile(`^([IWEF])\d{4} \d\d:\d\d:\d\d`),
	// logfmt and slog (containerd, roostd): time="…" level=error msg=…
	regexp.MustCompile(`^(?:time=\S+ |time="[^"]*" )?level="?(\w+)`),
	// zap (etcd): {"level":"warn",…
	regexp.MustCompile(`^\{"level":"(\w+)"`),
	// oslo.log, MariaDB, RabbitMQ: a date, up to two numbers, and the level, optionally in brackets
	regexp.MustCompile(`^\d{4}-\d\d-\d\d[T ]\d?\d:\d\d:\d\d\S* (?:\d+ ){0,2}\[?([A-Za-z]+)\]?[ :]`),
	// Open vSwitch and OVN: 2026-12-20T10:00:00.123Z|00012|module|ERR|…
	regexp.MustCompile(`^[-0-9T:.]+Z?\|\d+\|[^|]*\|([A-Z]+)\|`),
	// Ceph: a date, the thread, and the level, which is -1 for errors
	regexp.MustCompile(`^\d{4}-\d\d-\d\dT\S+ [0-9a-f]{8,} +(-1) `),
}

// priorityOf returns the priority that matches the log level in a message, or false if it has none.
func priorityOf(message string) (string, bool) {
	message = message[:min(len(message), 200)]
	for _, pattern := range patterns {
		if found := pattern.FindStringSubmatch(message); found != nil {
			priority, ok := levels[strings.ToLower(found[1])]
			return priority, ok
		}
	}
	return "", false
}

var levels = map[string]string{
	"f": "crit", "fatal": "crit", "critical": "crit", "panic": "crit", "emer": "crit", "dpanic": "crit",
	"e": "err", "err": "err", "error": "err", "-1": "err",
	"w": "warning", "warn": "warning", "warning": "warning",
	"notice": "notice",
	"i":      "info", "info": "info", "note": "info", "audit": "info",
	"debug": "debug", "dbg": "debug", "trace": "debug",
}
