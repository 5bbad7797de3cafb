package config

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestCredentialsInURLs checks that they are stored and kept, but neither shown nor open to guesses.
func TestCredentialsInURLs(t *testing.T) {
	const location = "https://ann:hunter2@images.example/a?sig=hunter2"
	declare := func(location string) func(*spec.SiteConfig) {
		return func(c *spec.SiteConfig) {
			c.OpenStack = nil
			text := fmt.Appendf(nil, `{"images": {"a": {"url": %q, "sha256": "%064d"}}}`, location, 0)
			if err := json.Unmarshal(text, &c.OpenStack); err != nil {
				t.Fatal(err)
			}
		}
	}
	o := newTown(t, map[string]*spec.Config{"c": {}})
	want := &spec.SiteConfig{}
	declare(location)(want)
	plan, err := o.PlanSite(t.Context(), want)
	if text, _ := json.Marshal(plan); err != nil || strings.Contains(string(text), "hunter2") {
		t.Errorf("the plan is %s: %v", text, err)
	}
	for _, sent := range []string{location, spec.RedactURL(location)} {
		result, err := o.change(declare(sent))
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := json.Marshal([]any{result, o.has("c").Public()}); strings.Contains(string(text), "hunter2") {
			t.Errorf("after %s, the API shows %s", sent, text)
		}
		o.update(func(tx *store.Tx) {
			if got := store.Configs().Get(tx, "c").OpenStack.Images["a"].URL; got != location {
				t.Errorf("after %s, the controller has %s", sent, got)
			}
		})
	}
	guess, err := ScrambleSecrets(store.Actor{Name: "operator/rita", Role: "reader"}, want)
	if err != nil || guess.OpenStack.Images["a"].URL == location {
		t.Errorf("a reader can confirm a guess: %v", err)
	}
}
