package journal

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
)

// parse parses an entry of journalctl --output=json (systemd.journal-fields(7)), and also returns its cursor.
func parse(text []byte) (line api.JournalLine, cursor string, err error) {
	entry := map[string]json.RawMessage{}
	if err := json.Unmarshal(text, &entry); err != nil {
		return line, "", fmt.Errorf("cannot read journal: %w", err)
	}
	first := func(names ...string) string {
		for _, name := range names {
			if value := field(entry[name]); value != "" {
				return value
			}
		}
		return ""
	}
	line.Message = field(entry["MESSAGE"])
	line.Source = first("SYSLOG_IDENTIFIER", "_COMM")
	line.Unit = first("UNIT", "_SYSTEMD_UNIT") // systemd sets UNIT when it logs about another unit
	line.PID, _ = strconv.Atoi(first("_PID", "SYSLOG_PID"))
	if µs, err := strconv.ParseInt(first("__REALTIME_TIMESTAMP"), 10, 64); err == nil {
		line.Time = time.UnixMicro(µs).UTC()
	}
	names := api.Priorities()
	line.Priority = "info"
	if n, err := strconv.Atoi(first("PRIORITY")); err == nil && n >= 0 && n < len(names) {
		line.Priority = names[n]
	}
	if level, ok := priorityOf(line.Message); ok && line.Priority == "info" {
		line.Priority = level
	}
	return line, first("__CURSOR"), nil
}

// field returns the text of a field, which is a string, an array of bytes if it is not UTF-8, an array of values if
// there are several, or null if it is too long.
func field(raw json.RawMessage) string {
	var s string
	if len(raw) == 0 || json.Unmarshal(raw, &s) == nil {
		return s
	}
	var numbers []int
	if json.Unmarshal(raw, &numbers) == nil {
		b := make([]byte, 0, len(numbers))
		for _, n := range numbers {
			b = append(b, byte(n))
		}
		return strings.ToValidUTF8(string(b), "\uFFFD")
	}
	var values []json.RawMessage
	if json.Unmarshal(raw, &values) == nil && len(values) > 0 && values[0][0] == '"' {
		return field(values[0])
	}
	return ""
}

// matches reports whether a line has the query's text, and at least its priority. A line without a priority is a
// placeholder, and matches every query.
func matches(line *api.JournalLine, q *api.JournalQuery) bool {
	names := api.Priorities()
	if q.Priority != "" && slices.Index(names, line.Priority) > slices.Index(names, q.Priority) {
		return false
	}
	return q.Text == "" || line.Priority == "" ||
		strings.Contains(strings.ToLower(line.Message), strings.ToLower(q.Text))
}
