package console

import (
	"strings"

	"roost/appliance/api"
)

// kind is what the catalogue says of a kind of alarm, as far as pages show it.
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
	if a.OwnRemedy != "" {
		return []remedyStep{{Do: a.OwnRemedy}}, nil
	}
	k, err := p.Kind()
	if k == nil {
		return nil, err
	}
	return k.Remedy, nil
}

// Clearable reports whether an operator ends the page's alarm, rather than its source.
func (p *page) Clearable() bool {
	a, err := p.Alarm()
	if err != nil {
		return false
	}
	k, _ := p.Kind() // the panel of the remedy shows the error
	return a.Source == "people" || k != nil && k.Manual && a.State == api.Standing
}

// Alarm is the one that the page is about.
func (p *page) Alarm() (alarmView, error) {
	a, err := get[api.Alarm](p, p.one("/v1/alarms/%s", "alarm"))
	p.wake(a)
	return alarmView{Alarm: a}, err
}

// wake takes the mark off an alarm that was put aside until a time that has come: it stands like all others.
func (p *page) wake(a *api.Alarm) {
	if a.Shelved != nil && !p.now.Before(a.Shelved.Until) {
		a.Shelved = nil
	}
}

// Kind is that of the alarm; nil if the catalogue has none, as it may be for a newer host's.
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

// person returns the name of who did something: an operator, or a part of the site.
func person(actor string) string {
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
