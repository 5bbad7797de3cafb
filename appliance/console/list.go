package console

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"roost/appliance/api"
)

// Long lists are shown in pages of so many. What is chosen from them, and the place in them, stand in the address.
const perPage = 100

// hostKeys are those of the words that choose hosts.
var hostKeys = []string{"host", "state", "release", "personality"}

// turn leads to the neighbours of a page.
type turn struct {
	Newer, Older string // addresses; empty: there is none
	Range        string // which part of how many this is; empty: all, or not known
}

// Asked is a value that the page was asked for with a form.
func (p *page) Asked(name string) string { return p.request.URL.Query().Get(name) }

// Search is what was typed to choose from a list. Addresses of older releases name a host by itself.
func (p *page) Search() string {
	text := strings.TrimSpace(p.Asked("q"))
	if host := strings.TrimSpace(p.Asked("host")); host != "" {
		text = strings.TrimSpace("host:" + host + " " + text)
	}
	return text
}

// address is that of this page with other values; an empty one is left out.
func (p *page) address(values ...string) string {
	query := p.request.URL.Query()
	query.Del("panel")
	for i := 0; i < len(values); i += 2 {
		if query.Del(values[i]); values[i+1] != "" {
			query.Set(values[i], values[i+1])
		}
	}
	if len(query) == 0 {
		return p.request.URL.Path
	}
	return p.request.URL.Path + "?" + query.Encode()
}

// from is the number of lines before this page.
func (p *page) from() int {
	n, _ := strconv.Atoi(p.Asked("from")) // what is no number means the beginning
	return max(0, n)
}

// numbered leads to the neighbours of a page in a list whose length is known.
func (p *page) numbered(from, shown, all int) (t turn) {
	if from > 0 {
		t.Newer = p.address("from", strings.TrimPrefix(strconv.Itoa(max(0, from-perPage)), "0"))
	}
	if from+shown < all {
		t.Older = p.address("from", strconv.Itoa(from+shown))
	}
	if shown > 0 && shown < all {
		t.Range = fmt.Sprintf("%d to %d of %d", from+1, from+shown, all)
	}
	return t
}

// Offers are words that people may want, while they type.
func (p *page) Offers() []string {
	offers := []string{"since:1h", "since:1d"}
	switch p.place.template {
	case "hosts":
		offers = []string{"state:offline", "-state:available"}
	case "alarms":
		offers = append(offers, "severity:critical", "severity:major", "-severity:minor")
	}
	hosts, err := p.Hosts()
	if err != nil {
		return offers
	}
	for _, h := range hosts[:min(perPage, len(hosts))] {
		offers = append(offers, "host:"+h.Name)
	}
	return offers
}

// Example shows how a filter looks.
func (p *page) Example() string {
	return map[string]string{
		"hosts": "state:offline -host:worker-0", "alarms": "host:worker-0 -kind:disk-slow",
		"events": "host:worker-0 since:2d",
	}[p.place.template]
}

// overview asks for what the alarms mean together, and a page of them.
func (p *page) overview(query url.Values) (*api.Overview, error) {
	out, err := get[api.Overview](p, "/v1/alarm-overview?"+query.Encode())
	if err == nil {
		p.seen(out.Revision)
	}
	for _, a := range out.Items {
		p.wake(a)
	}
	return out, err
}

// Overview is what the alarms mean together. On the Alarms page, it is the one with those that the address asks for.
func (p *page) Overview() (*api.Overview, error) {
	query := url.Values{"limit": {"20"}}
	if p.place.template != "alarms" {
		return p.overview(query)
	}
	query = url.Values{"limit": {strconv.Itoa(perPage)}, "from": {strconv.Itoa(p.from())}, "show": {p.Asked("show")}}
	if _, err := api.ParseFilter(p.Search(), p.now, api.AlarmKeys); err == nil { // else the list says what is wrong
		query.Set("match", p.Search())
	}
	return p.overview(query)
}

// alarmPage is one page of the alarms.
type alarmPage struct {
	*api.Overview
	turn
	Groups []group
	Show   string
	Alarms []alarmView
}

// group leads to some of the alarms.
type group struct {
	Name, Path string
	N          int
	Here       bool
}

// AlarmPage is the one that the address asks for.
func (p *page) AlarmPage() (*alarmPage, error) {
	if _, err := api.ParseFilter(p.Search(), p.now, api.AlarmKeys); err != nil {
		return nil, err
	}
	all, err := p.Overview()
	if err != nil {
		return nil, err
	}
	out := &alarmPage{Overview: all, turn: p.numbered(all.From, len(all.Items), all.Found), Show: p.Asked("show")}
	out.Alarms = views(all)
	standing := 0
	for _, n := range all.Standing {
		standing += n
	}
	for _, g := range []group{
		{Name: "Standing", N: standing}, {"Put aside", api.ShowShelved, all.Shelved, false},
		{"Ended today", api.ShowEnded, all.Ended, false},
	} {
		g.Here = g.Path == out.Show
		g.Path = p.address("show", g.Path, "from", "")
		out.Groups = append(out.Groups, g)
	}
	return out, nil
}

// views are the alarms of an overview with what pages say of them.
func views(o *api.Overview) (out []alarmView) {
	for _, a := range o.Items {
		out = append(out, alarmView{a, o.Follow[a.ID]})
	}
	return out
}

// Standing are the alarms that stand, the most severe first, and a thousand at most.
func (p *page) Standing() ([]alarmView, error) {
	all, err := p.overview(url.Values{"show": {api.ShowAll}, "limit": {"1000"}})
	if err != nil {
		return nil, err
	}
	return views(all), nil
}

// alarmsOn are those that stand and are about a host or its parts.
func (p *page) alarmsOn(host string) []alarmView {
	all, err := p.overview(url.Values{"show": {api.ShowAll}, "match": {"host:" + host}, "limit": {"20"}})
	if err != nil {
		return nil // the host is shown without
	}
	return views(all)
}

// hostPage is one page of the hosts.
type hostPage struct {
	turn
	Hosts []hostView
	All   int // hosts of the site
}

// HostPage is the one that the address asks for.
func (p *page) HostPage() (*hostPage, error) {
	filter, err := api.ParseFilter(p.Search(), p.now, hostKeys)
	if err != nil {
		return nil, err
	}
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	var found []hostView
	for _, h := range hosts {
		if !h.FirstSeen.Before(filter.Since) && filter.Matches(h.value) {
			found = append(found, h)
		}
	}
	from, shown := api.Leaf(found, p.from(), perPage)
	return &hostPage{p.numbered(from, len(shown), len(found)), shown, len(hosts)}, nil
}

// value is what a word of a filter is compared with.
func (h hostView) value(key string) string {
	state := h.State().Word
	switch key {
	case "host":
		return h.Name
	case "state":
		first, _, _ := strings.Cut(state, " ")
		return strings.TrimSuffix(first, ",")
	case "release":
		if h.Software.Running == nil {
			return ""
		}
		return string(h.Software.Running.Version)
	case "personality":
		return string(h.Personality)
	}
	return strings.Join([]string{h.Name, state, h.Running(), string(h.Personality), h.Serial, h.Product}, " ")
}

// Events are the lines of the event log and the audit record.
func (p *page) Events() (*history, error) {
	query := url.Values{"limit": {strconv.Itoa(perPage)}}
	if text := p.Search(); text != "" {
		query.Set("match", text)
	}
	here := p.Asked("before")
	if here != "" {
		query.Set("before", here)
	}
	entries, err := get[api.List[*api.Entry]](p, "/v1/events?"+query.Encode())
	if err != nil {
		return nil, err
	}
	p.seen(entries.Revision)
	out := &history{Search: p.Search(), Days: days(entries.Items)}
	// The log can be read backwards only, so the address keeps where the newer pages began.
	trail := strings.FieldsFunc(p.Asked("newer"), func(r rune) bool { return r == '.' })
	if here != "" {
		last, rest := "", trail
		if n := len(trail); n > 0 {
			last, rest = trail[n-1], trail[:n-1]
		}
		out.Newer = p.address("before", last, "newer", strings.Join(rest, "."))
		trail = append(trail, here)
	}
	if entries.Next != "" {
		const most = 50 // pages; before them is the first one
		trail = trail[max(0, len(trail)-most):]
		out.Older = p.address("before", entries.Next, "newer", strings.Join(trail, "."))
	}
	return out, nil
}

// days puts lines, of which the newest is the first, below their days.
func days(entries []*api.Entry) (out []day) {
	for _, e := range entries {
		name := e.Time.Local().Format("Monday, 2 January 2006")
		if len(out) == 0 || out[len(out)-1].Name != name {
			out = append(out, day{Name: name})
		}
		today := &out[len(out)-1]
		shown := happened(e)
		shown.When = e.Time.Local().Format("15:04")
		today.Lines = append(today.Lines, shown)
	}
	return out
}

// count is a number of alarms of one severity.
type count struct {
	N    int
	Sign sign
}

// Counts are the alarms that need attention by severity, the most severe first.
func (p *page) Counts() (out []count, err error) {
	all, err := p.Overview()
	if err != nil {
		return nil, err
	}
	for _, s := range []api.Severity{api.Critical, api.Major, api.Minor, api.Warning} {
		if n := all.Standing[s]; n > 0 {
			out = append(out, count{n, severe(s, string(s))})
		}
	}
	return out, nil
}
