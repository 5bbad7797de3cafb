package console

import (
	"strings"

	"roost/appliance/api"
)

// kind is the part of an alarm kind's catalog entry that pages show.
type kind struct {
	ID     string       `json:"id"`
	Area   string       `json:"area"`
	Means  string       `json:"means"`
	Effect string       `json:"effect"`
	Remedy []remedyStep `json:"remedy"`
	Manual bool         `json:"manual"`
}

// remedyStep is one step of a remedy.
type remedyStep struct {
	Do  string `json:"do"`
	Run string `json:"run"`
}

// Remedy returns the steps for the page's alarm: its own remedy if it has one, else that of its kind.
func (p *page) Remedy() ([]remedyStep, error) {
	a, err := p.Alarm()
	if err != nil {
		return nil, err
	}
	if a.CustomRemedy != "" {
		return []remedyStep{{Do: a.CustomRemedy, Run: a.Next}}, nil
	}
	k, err := p.Kind()
	if k == nil {
		return nil, err
	}
	return k.Remedy, nil
}

// Clearable reports whether the page's alarm is cleared by an operator rather than by its source.
func (p *page) Clearable() bool {
	a, err := p.Alarm()
	if err != nil {
		return false
	}
	k, _ := p.Kind() // the remedy panel shows the error
	return a.Source == "people" || k != nil && k.Manual && a.State == api.Active
}

// Alarm returns the page's alarm.
func (p *page) Alarm() (alarmView, error) {
	a, err := get[api.Alarm](p, p.pathFor("/v1/alarms/%s", "alarm"))
	p.expireShelving(a)
	return alarmView{Alarm: a}, err
}

// expireShelving unshelves an alarm whose shelving period has ended.
func (p *page) expireShelving(a *api.Alarm) {
	if a.Shelved != nil && !p.now.Before(a.Shelved.Until) {
		a.Shelved = nil
	}
}

// Kind returns the kind of the page's alarm, or nil if it is not in the catalog, as may happen with a newer host.
func (p *page) Kind() (*kind, error) {
	a, err := p.Alarm()
	if err != nil {
		return nil, err
	}
	kinds, err := list[kind](p, "/v1/alarm-kinds")
	for i := range kinds {
		if kinds[i].ID == a.Kind {
			return &kinds[i], nil
		}
	}
	return nil, err
}

// actorName returns the display name of an actor: an operator, or a part of the site.
func actorName(actor string) string {
	if strings.HasPrefix(actor, "manager/") {
		return "the site"
	}
	if strings.HasPrefix(actor, "host/") {
		return "the host"
	}
	if strings.HasPrefix(actor, "enrolling/") {
		return "a machine"
	}
	return strings.TrimPrefix(actor, "operator/")
}
