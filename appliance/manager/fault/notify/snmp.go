package notify

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"strconv"
	"time"

	"github.com/gosnmp/gosnmp"

	"roost/appliance/api"
)

const (
	// The MIB in package mib defines these OIDs, and explains why it uses the enterprise number for documentation.
	enterprise = ".1.3.6.1.4.1.32473.1"

	upTime   = ".1.3.6.1.2.1.1.3.0"
	trapName = ".1.3.6.1.6.3.1.1.4.1.0"

	informTimeout = 5 * time.Second // per attempt; an inform is sent up to three times
)

// traps maps each change to its notification number in the MIB.
var traps = map[string]int{raised: 1, worse: 2, cleared: 3, reminder: 4, summary: 4, heartbeat: 6, test: 7}

const moreTrap = 5 // notification number for the count of unlisted alarms

// snmp sends one SNMP notification for each alarm: an inform, which the receiver acknowledges, or a trap.
func (m *Manager) snmp(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	target, err := url.Parse(r.URL)
	if err != nil {
		return errors.New("its URL is malformed")
	}
	port, err := strconv.ParseUint(cmp.Or(target.Port(), "162"), 10, 16)
	if err != nil {
		return err
	}
	client := &gosnmp.GoSNMP{
		Target: target.Hostname(), Port: uint16(port), Transport: "udp", Version: gosnmp.Version2c,
		Community: cmp.Or(r.Secret, "public"),
		Context:   ctx, Timeout: informTimeout, Retries: 2, MaxOids: gosnmp.MaxOids,
		Control: m.guard().Dialer().Control,
	}
	if err := client.Connect(); err != nil {
		return err
	}
	defer client.Conn.Close()
	ticks := uint32(time.Since(m.began) / (10 * time.Millisecond)) // wraps after 497 days, as TimeTicks must
	for _, variables := range variables(n) {
		trap := gosnmp.SnmpTrap{
			Variables: append([]gosnmp.SnmpPDU{{Name: upTime, Type: gosnmp.TimeTicks, Value: ticks}}, variables...),
			IsInform:  !r.Trap,
		}
		if _, err := client.SendTrap(trap); err != nil {
			return err
		}
	}
	return nil
}

// variables returns the variable bindings of each SNMP notification for n.
func variables(n *api.Notification) (out [][]gosnmp.SnmpPDU) {
	about := n.Others
	if n.Alarm != nil {
		about = append([]api.AlarmNotice{*n.Alarm}, n.Others...)
	}
	for _, a := range about {
		list := commonVariables(traps[n.Change], n)
		for i, value := range []string{a.ID, a.Kind} {
			list = append(list, text(3+i, value))
		}
		list = append(list, gosnmp.SnmpPDU{Name: object(5), Type: gosnmp.Integer, Value: a.Severity.Rank()})
		for i, value := range []string{
			a.Entity, a.Name, a.Title, a.Text, a.Remedy, formatTime(a.Raised), formatTime(a.Cleared),
		} {
			list = append(list, text(6+i, value))
		}
		out = append(out, list)
	}
	if n.Alarm == nil {
		out = append(out, commonVariables(traps[n.Change], n))
	}
	if rest := n.More - len(n.Others); rest > 0 {
		count := gosnmp.SnmpPDU{Name: object(13), Type: gosnmp.Gauge32, Value: uint32(rest)}
		out = append(out, append(commonVariables(moreTrap, n), count))
	}
	return out
}

func commonVariables(trap int, n *api.Notification) []gosnmp.SnmpPDU {
	return []gosnmp.SnmpPDU{
		{Name: trapName, Type: gosnmp.ObjectIdentifier, Value: enterprise + ".0." + strconv.Itoa(trap)},
		text(1, n.Site), text(2, n.ID),
	}
}

func object(number int) string { return enterprise + ".1." + strconv.Itoa(number) + ".0" }

func text(number int, value string) gosnmp.SnmpPDU {
	return gosnmp.SnmpPDU{Name: object(number), Type: gosnmp.OctetString, Value: api.Sanitize(value, 255)}
}

// formatTime formats a time as RFC 3339, and the zero time as "".
func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
