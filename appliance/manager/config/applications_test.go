package config

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	setting "roost/appliance/spec/document"
	"roost/appliance/store"
)

const someApplication = `"kubernetes": {}, "applications": {"feeds": {"secrets": {"a": {"b": {"password": "hidden"}}},
	"package": "feeds@sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"}}`

func (o *town) removals() (names []string) {
	o.update(func(tx *store.Tx) { names = store.ApplicationRemovals().IDs(tx) })
	return names
}

func TestRemovalOfApplication(t *testing.T) {
	o, shown := townWith(t, someApplication)
	without, err := shown.Patched([]byte(`{"applications": {"feeds": null}}`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.ChangeSite(t.Context(), ann, without, ConfirmedRemovals("")); !api.Conflict.In(err) {
		t.Errorf("without a confirmation: %v", err)
	}
	former := *without
	former.SetPartial(`{"kubernetes": {}}`)
	next, err := o.ChangeSite(t.Context(), ann, &former)
	if err != nil || len(next.Applications) != 1 || len(o.removals()) > 0 {
		t.Errorf("after the request of a client of 0.4: %+v, %v", next, err)
	}
	_, err = o.ChangeSite(t.Context(), ann, without, ConfirmedRemovals("applications.feeds"))
	if err != nil || !slices.Equal(o.removals(), []string{"feeds"}) {
		t.Errorf("the removals are %v, %v", o.removals(), err)
	}
	if _, err := o.Restore(t.Context(), ann, shown.Revision); err != nil || len(o.removals()) > 0 {
		t.Errorf("after its return, the removals are %v, %v", o.removals(), err)
	}
}

func TestOperatorChangesApplication(t *testing.T) {
	bob := store.Actor{Name: "operator/bob", Role: "operator"}
	o, shown := townWith(t, someApplication)
	for path, value := range map[string]string{"values.image.tag": "v2", "values.auth.existingSecret": "a"} {
		if err := setting.Set(shown, "applications.feeds."+path, value); err != nil {
			t.Fatal(err)
		}
	}
	if err := setting.SetFromFile(shown, "applications.feeds.secrets.a.b.password", []byte("hidden2")); err != nil {
		t.Fatal(err)
	}
	plan, err := o.PlanSite(t.Context(), shown)
	text, _ := json.Marshal(plan)
	if err != nil || strings.Contains(string(text), "hidden") ||
		!strings.Contains(string(text), "Helm upgrades feeds") ||
		!strings.Contains(string(text), `"image":{"tag":"v2"}`) || len(plan.Hosts[0].Changes) > 0 {
		t.Errorf("the plan is %s, %v", text, err)
	}
	shown, err = o.ChangeSite(t.Context(), bob, shown)
	if err != nil {
		t.Fatal(err)
	}
	for change, kind := range map[string]api.Kind{
		`{"applications": {"feeds": {"clusterWide": true}}}`:   api.Denied,
		`{"applications": {"feeds": {"namespace": "other"}}}`:  api.Invalid,
		`{"kubernetes": {"siteRegistry": {"disabled": true}}}`: api.Invalid,
	} {
		want, err := shown.Patched([]byte(change))
		if err == nil {
			_, err = o.ChangeSite(t.Context(), bob, want)
		}
		if !kind.In(err) {
			t.Errorf("%s: %v", change, err)
		}
	}
}
