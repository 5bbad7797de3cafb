package enroll

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/linux"
	"roost/images"
)

// booted makes an agent of a machine whose initrd left the given record. It keeps what the console shows.
func booted(t *testing.T, record string, console *[]string) *Agent {
	t.Helper()
	a := &Agent{
		Boot: &linux.Boot{}, Now: time.Now, Console: func(line string) { *console = append(*console, line) },
		Log: slog.New(slog.DiscardHandler),
	}
	if err := json.Unmarshal([]byte(record), a.Boot); err != nil {
		t.Fatal(err)
	}
	return a
}

// atSite is the record of a machine that found a site with the given root.
func atSite(root images.Digest) string {
	return `{"origin":"network","site":{"name":"lab","controller":"https://10.0.0.1:7443","caFingerprint":"` + string(root) + `"}}`
}

func TestPins(t *testing.T) {
	root := images.DigestOf([]byte("root"))
	other := images.DigestOf([]byte("another"))
	for _, test := range []struct {
		name string
		root images.Digest
		pins []images.Digest
		want string // of the error; empty: the site is trusted
	}{
		{"first use", root, nil, ""},
		{"another site's root", root, []images.Digest{other}, "this image does not trust its root"},
		{"a pinned root", root, []images.Digest{other, root}, ""},
		{"a broken fingerprint", "sha256:short", nil, "cannot trust site lab"},
	} {
		var console []string
		a := booted(t, atSite(test.root), &console)
		a.Pins = test.pins
		_, err := a.generateKey()
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
	}
}

func TestNoSiteRestartsLater(t *testing.T) {
	for record, why := range map[string]string{
		`{"origin":"iso"}`:           "no boot server of a site answered",
		atSite(images.DigestOf(nil)): "this image does not trust its root",
	} {
		synctest.Test(t, func(t *testing.T) {
			var console []string
			var restarted time.Time
			began := time.Now()
			a := booted(t, record, &console)
			a.Pins = []images.Digest{images.DigestOf([]byte("root"))}
			a.Reboot = func(context.Context) error { restarted = time.Now(); return nil }
			if err := a.Run(t.Context()); err != nil || restarted.Sub(began) != restartDelay {
				t.Errorf("restarted after %s, %v", restarted.Sub(began), err)
			}
			if len(console) != 2 || !strings.Contains(console[0], why) {
				t.Errorf("the console says %q", console)
			}
		})
	}
}
