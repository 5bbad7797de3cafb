package service

import (
	"testing"
	"time"

	"roost/appliance/api"
)

// TestKubernetesAccount accepts an operator's plain name only for a certificate of release 0.4 that is their own.
func TestKubernetesAccount(t *testing.T) {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	ago := func(hours time.Duration) time.Time { return now.Add(-hours * time.Hour) }
	issued := func(component string, hours time.Duration) []api.Credential {
		return []api.Credential{{Component: component, Issued: ago(hours), Expires: ago(hours - 24)}}
	}
	for name, test := range map[string]struct {
		operator api.Operator
		want     string
	}{
		"no certificate":    {api.Operator{}, ""},
		"valid":             {api.Operator{Credentials: issued("kubernetes", 23), Added: ago(25)}, "ann"},
		"expired":           {api.Operator{Credentials: issued("kubernetes", 24)}, ""},
		"another component": {api.Operator{Credentials: issued("ceph", 1)}, ""},
		"a new key":         {api.Operator{Credentials: issued("kubernetes", 1), Added: ago(2)}, ""},
		"rotated":           {api.Operator{Credentials: issued("kubernetes", 2), Rotated: ago(1)}, ""},
	} {
		test.operator.Name = "ann"
		if got := kubernetesAccount(&test.operator, now); got.Name != test.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
