package console

import (
	"cmp"
	"strings"

	"roost/appliance/api"
)

// day is what happened on one.
type day struct {
	Name  string
	Lines []line
}

// line is one thing that happened.
type line struct {
	*api.Entry
	When  string // with as much of the date as is needed
	Sign  sign
	What  string
	About string
	Who   string // empty: nobody's act
}

// history is one page of what happened, the newest first.
type history struct {
	turn
	Search string // empty: everything was asked for
	Days   []day
}

// happened says in words what a line of the log tells. An act has the sign of who did it.
func happened(e *api.Entry) line {
	out := line{Entry: e, What: e.Title, About: where(e.Name), Who: cmp.Or(e.ByName, person(e.By))}
	switch {
	case e.Change == "logged" && e.Severity == "":
		out.Sign, out.What = quiet("logged"), e.Text
	case e.Change == "logged":
		out.Sign, out.What = severe(e.Severity, string(e.Severity)), e.Text
	case e.Alarm == "" && e.Result != "":
		out.Sign, out.What = severe(api.Warning, "refused"), e.Change
	case e.Alarm == "":
		out.Sign, out.What, out.Who = sign{"quiet", "user", out.Who}, e.Change, ""
		if kind, _, _ := strings.Cut(e.Entity, "/"); kind == "site" || kind == "update" ||
			kind == "operator" && e.Entity == e.By || kind == "release" && e.Text != "" {
			out.About = "" // an id, or what the line says anyway
		}
	case e.Change == "cleared":
		out.Sign = good("over")
	case e.By != "":
		out.Sign = quiet(e.Change)
	case e.Change == "raised":
		out.Sign = severe(e.Severity, string(e.Severity))
	default:
		out.Sign = severe(e.Severity, e.Change)
	}
	if out.What = cmp.Or(out.What, e.Kind); out.Who == out.About { // a host did it itself
		out.Who = ""
	}
	return out
}

// Detail is what there is to say beside the title.
func (l line) Detail() string {
	if text := cmp.Or(l.Note, l.Text); text != l.What {
		return text
	}
	return ""
}

// Latest are the last lines of the log, for the Site page.
func (p *page) Latest() ([]line, error) {
	entries, err := get[api.List[*api.Entry]](p, "/v1/events?limit=5")
	if err != nil {
		return nil, err
	}
	var out []line
	for _, e := range entries.Items {
		shown := happened(e)
		shown.When = moment(e.Time, p.now)
		out = append(out, shown)
	}
	return out, nil
}
