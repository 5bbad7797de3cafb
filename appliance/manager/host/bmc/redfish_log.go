package bmc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

func (d *redfishDevice) events(ctx context.Context) (out []api.BMCEvent, _ error) {
	s := d.survey(ctx)
	page := s.get(s.hardwareLog().Path)
	if page.Path == "" {
		return nil, cmp.Or(s.err, errors.New("the BMC offers no hardware log"))
	}
	severities := map[string]api.Severity{"Warning": api.Warning, "Critical": api.Major}
	for e := range members(page, s.get) {
		created, _ := time.Parse(time.RFC3339, e.Created) // zero if the BMC's clock is not set
		out = append(out,
			cleanEvent(api.BMCEvent{ID: e.ID, Time: created, Severity: severities[e.Severity], Text: entryText(e)}))
	}
	if s.err != nil { // old entries of a partial or another log would count as new
		return nil, s.err
	}
	// Vendors list entries in either order. Their IDs count up, even if the clock is set back.
	slices.SortStableFunc(out, func(a, b api.BMCEvent) int {
		x, _, _ := strings.Cut(a.ID, "_") // OpenBMC appends a counter to a time
		y, _, _ := strings.Cut(b.ID, "_")
		return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(a.ID, b.ID))
	})
	return out, nil
}

// entryText returns the message of a log entry. If that is only a code, or AMI's list of all fields of an IPMI record,
// it describes the sensor and the event.
func entryText(e *resource) string {
	text := cmp.Or(e.Message, e.MessageID)
	_, event, isList := strings.Cut(text, "Event_Type")
	if e.SensorType+e.EntryCode == "" || !isList && strings.Contains(text, " ") {
		return text
	}
	if isList {
		text, _, _ = strings.Cut(strings.TrimLeft(event, " :"), ",")
	}
	return fmt.Sprintf("%s %d: %s", cmp.Or(e.SensorType, "Sensor"), e.SensorNumber, join([]string{e.EntryCode, text}))
}

// logServices returns the logs of the system and of its managers.
func (s *survey) logServices() []*resource {
	out := slices.Collect(s.parts(s.system.LogServices))
	managers := slices.Concat(s.system.Links.ManagedBy, s.system.Links.Managers)
	if len(managers) == 0 { // Cray omits the link
		if all := s.getOptional(serviceRoot + "Managers").Members; len(all) == 1 {
			managers = []link{all[0].link}
		}
	}
	for _, manager := range managers {
		if l := s.getOptional(manager.Path).LogServices; !l.same(s.system.LogServices) {
			out = slices.AppendSeq(out, s.parts(l))
		}
	}
	return out
}

// hardwareLog returns the link to the entries of the best log, if any. Other logs record each login, so each poll.
func (s *survey) hardwareLog() (best link) {
	bestRank := 0
	for _, log := range s.logServices() {
		rank := 0
		switch id := strings.ToLower(log.ID); {
		case id == "iml", id == "platformlog": // HPE, Lenovo
			rank = 4
		case id == "sel":
			rank = 3
		case (id == "eventlog" || id == "log1") && strings.HasPrefix(log.Path, serviceRoot+"Systems/"):
			rank = 2
		case log.LogEntryType == "SEL": // also true of AMI's BIOS log
			rank = 1
		}
		if rank > bestRank && log.Entries.Path != "" {
			best = log.Entries
			bestRank = rank
		}
	}
	return best
}
