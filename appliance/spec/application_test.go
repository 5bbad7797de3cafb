package spec

import (
	"encoding/json"
	"strings"
	"testing"
)

const somePackage = `"package": "a@sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"`

func siteWithApplication(t *testing.T, fields string) *SiteConfig {
	t.Helper()
	s := &SiteConfig{}
	if err := json.Unmarshal([]byte(`{"applications": {"a": {`+somePackage+fields+`}}}`), s); err != nil {
		t.Fatal(err)
	}
	return s
}

func asJSON(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

func TestApplicationValidation(t *testing.T) {
	for fields, want := range map[string]string{
		`"values": {"password": {"existingSecret": "a"}, "list": [null], "url": "http://a"}`: "",

		`"namespace": "kube-system", "clusterWide": true`: "",
		`"namespace": "kube-system"`:                      "reserved",
		`"namespace": "a/b"`:                              "its namespace",
		`"package": "a:latest"`:                           "its package",
		`"timeout": "2h"`:                                 "10s to 1h",
		`"values": {"a": {"b": null}}`:                    "a.b is null",
		`"values": {"a": [{"password": "hidden"}]}`:       "a[0].password looks like a secret",
		`"values": {"adminPassword": "hidden"}`:           "looks like a secret",
		`"values": {"url": "http://a:hidden@b"}`:          "url looks like a secret",
		`"values": {"a": 1}, "unset": ["a.b"]`:            "more than once",
		`"unset": ["a"], "secretValues": {"a.b": {}}`:     "more than once",
		`"unset": ["a[0]"]`:                               "names separated by dots",
		`"secrets": {"sh.helm.release.v1.a.v1": {}}`:      "sh.helm",
		`"secrets": {"a": {"../b": {}}}`:                  "has the key",

		`"values": {"a": "` + strings.Repeat("x", maxApplicationBytes) + `"}`: "move large values",
	} {
		err := siteWithApplication(t, ", "+fields).Validate()
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "hidden")) {
			t.Errorf("%.100s: %v, want %q", fields, err, want)
		}
	}
}

// TestApplicationSurvives passes values and secrets through a client's patch, and through release 0.4.
func TestApplicationSurvives(t *testing.T) {
	have := siteWithApplication(t, `, "values": {"id": 9007199254740993, "Case": {}, "gone": 1}, "unset": ["x.y"],
		"secretValues": {"x.z": {"password": "hidden1"}}, "secrets": {"s": {"password": {"password": "hidden2"}}}`)
	if shown := asJSON(have.Public()); strings.Contains(shown, "hidden") || !strings.Contains(asJSON(have), "hidden2") {
		t.Errorf("%s is shown as %s", asJSON(have), shown)
	}
	next, err := have.Public().Patched([]byte(`{"applications": {"a": {"values": {"gone": null, "case": [null]}}}}`))
	if err == nil {
		next, err = next.KeepPasswords(have)
	}
	if err == nil {
		next, err = new(SiteConfig).WithAdded(next.Added())
	}
	if err != nil {
		t.Fatal(err)
	}
	a := next.Applications["a"]
	const want = `{"Case":{},"case":[null],"id":9007199254740993,"x":{"y":null,"z":"hidden1"}}`
	if got := asJSON(a.HelmValues()); got != want || a.Secrets["s"]["password"].Password != "hidden2" {
		t.Errorf("Helm gets %s and %v, want %s", got, a.Secrets, want)
	}
	if _, err := siteWithApplication(t, `, "secrets": {"s": {"new": {}}}`).KeepPasswords(have); err == nil {
		t.Error("a new secret needs no password")
	}
}

func TestClusterWideNeedsAdmin(t *testing.T) {
	plain := siteWithApplication(t, "")
	changed := siteWithApplication(t, `, "values": {"a": 1}, "secrets": {"a": {"b": {"password": "c"}}}`)
	wide := siteWithApplication(t, `, "clusterWide": true`)
	wideChanged := siteWithApplication(t, `, "clusterWide": true, "values": {"a": 1}`)
	for i, c := range []struct {
		have, next *SiteConfig
		admin      bool
	}{
		{&SiteConfig{}, changed, false}, {plain, changed, false}, {changed, &SiteConfig{}, false}, {wide, wide, false},
		{plain, wide, true}, {wide, plain, true}, {wide, wideChanged, true}, {wide, &SiteConfig{}, true},
	} {
		if setting := c.have.AdminOnly(c.next); (setting != "") != c.admin {
			t.Errorf("case %d needs an admin for %q", i, setting)
		}
	}
}
