package journal

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
)

const (
	syslogFields   = "MESSAGE,PRIORITY,SYSLOG_FACILITY,SYSLOG_IDENTIFIER,SYSLOG_PID,_COMM,_PID"
	maxSyslogSize  = 8000 // bytes; rsyslog accepts 8096 by default
	daemonFacility = 3
)

// syslogFrame converts an entry of journalctl to a syslog message (RFC 5424) with its length before it (RFC 5425).
func syslogFrame(entry []byte, hostname string) (frame []byte, cursor string, err error) {
	line, cursor, err := parse(entry)
	var more struct {
		Facility json.RawMessage `json:"SYSLOG_FACILITY"`
	}
	if err := cmp.Or(err, json.Unmarshal(entry, &more)); err != nil {
		return nil, "", err
	}
	facility, err := strconv.Atoi(field(more.Facility))
	if err != nil || facility < 0 || facility > 23 {
		facility = daemonFacility
	}
	stamp := "-"
	pid := "-"
	if !line.Time.IsZero() {
		stamp = line.Time.Format("2006-01-02T15:04:05.000000Z")
	}
	if line.PID > 0 {
		pid = strconv.Itoa(line.PID)
	}
	text := fmt.Sprintf("<%d>1 %s %s %s %s - - %s", facility*8+slices.Index(api.Priorities(), line.Priority), stamp,
		headerField(hostname, 255), headerField(line.Source, 48), pid, line.Message)
	text = strings.ToValidUTF8(text[:min(len(text), maxSyslogSize)], "")
	return fmt.Appendf(nil, "%d %s", len(text), text), cursor, nil
}

// headerField returns one word of printable ASCII, so that a program's name cannot supply other fields.
func headerField(text string, limit int) string {
	text = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, text)
	return cmp.Or(text[:min(len(text), limit)], "-")
}
