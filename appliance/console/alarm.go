package console

import (
	"strings"

	"roost/appliance/api"
)

// kind is what the catalogue says of a kind of alarm, as far as pages show it.
type kind struct {
	ID     string `json:"id"`
	Area   string `json:"area"`
	Means  string `json:"means"`
	Effect string `json:"effect"`
	Remedy []struct {
		Do  string `json:"do"`
		Run string `json:"run"`
	} `json:"remedy"`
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
