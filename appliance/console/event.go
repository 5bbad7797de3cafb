package console

import (
	"cmp"
	"strings"

	"roost/appliance/api"
)

// day holds the events of one day.
type day struct {
	Name  string
	Lines []line
}

// line is one event.
type line struct {
	*api.Entry
	When    string // time, with as much of the date as is needed
	Badge   badge
	Summary string
	Subject string
	Actor   string // may be empty
}

// history is one page of events, the newest first.
type history struct {
	pagination
	Search string // the filter; may be empty
	Days   []day
}

// eventLine formats a log entry. The badge of an audit entry names its actor.
func eventLine(e *api.Entry) line {
	out := line{Entry: e, Summary: e.Title, Subject: entityName(e.Name), Actor: cmp.Or(e.ByName, actorName(e.By))}
	switch {
	case e.Change == "logged" && e.Severity == "":
		out.Badge = quiet("logged")
		out.Summary = e.Text
	case e.Change == "logged":
		out.Badge = severe(e.Severity, string(e.Severity))
		out.Summary = e.Text
	case e.Alarm == "" && e.Result != "":
		out.Badge = severe(api.Warning, "refused")
		out.Summary = api.AuditLabel(e.Change)
	case e.Alarm == "":
		out.Badge = badge{"quiet", "user", out.Actor}
		out.Summary = api.AuditLabel(e.Change)
		out.Actor = ""
		if kind, _, _ := strings.Cut(e.Entity, "/"); kind == "site" || kind == "update" || kind == "alarm" ||
			kind == "operator" && e.Entity == e.By || kind == "release" && e.Text != "" {
			out.Subject = "" // an ID, or redundant
		}
	case e.Change == "cleared":
		out.Badge = good("cleared")
	case e.By != "":
		out.Badge = quiet(e.Change)
	case e.Change == "raised":
		out.Badge = severe(e.Severity, string(e.Severity))
	default:
		out.Badge = severe(e.Severity, e.Change)
	}
	out.Summary = cmp.Or(out.Summary, e.Kind)
	if out.Actor == out.Subject { // a host acted on itself
		out.Actor = ""
	}
	return out
}

// Detail returns the text to show below the summary.
func (l line) Detail() string {
	if text := cmp.Or(l.Note, l.Text); text != l.Summary {
		return text
	}
	return ""
}

// Latest returns the last events, for the Site page.
func (p *page) Latest() ([]line, error) {
	entries, err := get[api.List[*api.Entry]](p, "/v1/events?limit=5")
	if err != nil {
		return nil, err
	}
	var out []line
	for _, e := range entries.Items {
		shown := eventLine(e)
		shown.When = shortTime(e.Time, p.now)
		out = append(out, shown)
	}
	return out, nil
}
