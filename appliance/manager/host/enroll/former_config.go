package enroll

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
	"roost/appliance/store"
)

// configureFormer stores the configuration that a readmitted host has reported.
func (m *Manager) configureFormer(tx *store.Tx, c *candidate, reported *spec.Config) error {
	h := c.host
	site := m.configure(tx, h)
	config, err := withWithheld(reported, h.Personality.ConfigFor(site), site)
	if err != nil {
		return err
	}
	config.Schema = 1
	config.Revision = 0
	config.Hostname = h.Name
	if err := config.Validate(); err != nil {
		return api.Invalid.Wrap(err)
	}
	c.usual = m.usual(tx, h, site)
	c.requested = config
	store.FirstConfig(tx, h.ID, config)
	return nil
}

// withWithheld returns a reported configuration with the credentials that the site does not send to that host. Their
// absence would otherwise become an override. sent is the result of [api.Personality.ConfigFor] for entire.
func withWithheld(reported, sent, entire *spec.Config) (*spec.Config, error) {
	var objects []patch.Object
	for _, c := range []*spec.Config{reported, sent, entire} {
		text, errEncode := json.Marshal(c)
		object, errDecode := patch.Parse(text)
		if err := errors.Join(errEncode, errDecode); err != nil {
			return nil, err
		}
		objects = append(objects, object)
	}
	text, err := json.Marshal(completed(objects[0], objects[1], objects[2]))
	if err != nil {
		return nil, err
	}
	out := &spec.Config{}
	return out, json.Unmarshal(text, out)
}

// completed replaces each part of a reported JSON value that equals the sent one by the entire one.
func completed(reported, sent, entire any) any {
	if reflect.DeepEqual(reported, sent) {
		return entire
	}
	switch reported := reported.(type) {
	case patch.Object:
		sent, _ := sent.(patch.Object)
		entire, _ := entire.(patch.Object)
		for name, value := range reported {
			reported[name] = completed(value, sent[name], entire[name])
		}
	case []any:
		sent, _ := sent.([]any)
		entire, _ := entire.([]any)
		for n, item := range reported {
			i := slices.IndexFunc(sent, func(other any) bool { return reflect.DeepEqual(item, other) })
			if i >= 0 && len(sent) == len(entire) {
				reported[n] = entire[i]
			}
		}
	}
	return reported
}
