package kubernetes

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/component"
)

// TestThreeYears looks at a controller once a week for three years: every certificate is renewed long before its end,
// and whatever uses it has the new one.
func TestThreeYears(t *testing.T) {
	h, m := withVolumes(t)
	now := time.Now()
	end := now.AddDate(3, 0, 0)
	h.Now = func() time.Time { return now }
	m.program = "no pod runs unprotected"
	renewals := 0
	for before := map[string]string{}; now.Before(end); now = now.AddDate(0, 0, 7) {
		m.acts = nil
		bringUp := takeUp(t, h)
		for name := range bringUp.certificates() {
			text := string(bringUp.read(name + ".crt"))
			leaf, err := parseLeaf(text)
			if err != nil || leaf.NotAfter.Before(now.AddDate(0, 0, 21)) {
				t.Fatalf("%s: %s ends too soon: %+v, %v", now.Format(time.DateOnly), name, leaf, err)
			}
			if text == before[name] {
				continue
			}
			before[name] = text
			renewals++
			if users := usersOf(t, m.root, name); len(users) == 0 &&
				!slices.Contains([]string{certRoost, certPolicy, certMetrics}, name) {
				t.Errorf("no unit uses certificate %s", name)
			} else {
				for _, unit := range users {
					if !slices.Contains(m.acts, "start "+unit) {
						t.Errorf("%s: %s goes on with an old certificate %s", now.Format(time.DateOnly), unit, name)
					}
				}
			}
		}
		// The daemon itself uses three.
		if shown, err := parseLeaf(string(bringUp.read(certMetrics + ".crt"))); err != nil || !isShown(h, shown) {
			t.Errorf("%s: the metrics API has an old certificate, %v", now.Format(time.DateOnly), err)
		}
		if h.Enforcer.Target().Key != bringUp.policyKey() {
			t.Errorf("%s: network policies are watched with an old certificate", now.Format(time.DateOnly))
		}
	}
	if most := 20 * len(hostCertificates()); renewals < most/2 || renewals > most {
		t.Errorf("%d renewals", renewals)
	}
}

// takeUp goes through the steps that have to do with certificates, without a cluster.
func takeUp(t *testing.T, h *Agent) *reconciler {
	t.Helper()
	p, err := h.plan(stored())
	if err != nil {
		t.Fatal(err)
	}
	r := &reconciler{Agent: h, plan: p}
	for _, step := range h.Steps(stored()) {
		if !slices.Contains([]string{"keys", "settings", "Ceph access"}, step.Name) &&
			!strings.HasPrefix(step.Name, "start ") {
			continue
		}
		if step.Check(t.Context()) == nil {
			continue
		}
		if err := errors.Join(step.Apply(t.Context()), step.Check(t.Context())); err != nil {
			t.Fatalf("%s: %v", step.Name, err)
		}
	}
	if err := errors.Join(r.configureMetrics(t.Context()), r.enforcePolicies(t.Context())); err != nil {
		t.Fatal(err)
	}
	return r
}

// usersOf lists the units that read a certificate, themselves or through their settings.
func usersOf(t *testing.T, root, name string) (users []string) {
	t.Helper()
	read := func(pattern string) map[string]string {
		texts := map[string]string{}
		files, err := filepath.Glob(filepath.Join(root, pattern))
		for _, path := range files {
			text, problem := os.ReadFile(path)
			texts[filepath.Base(path)] = string(text)
			err = errors.Join(err, problem)
		}
		if err != nil {
			t.Fatal(err)
		}
		return texts
	}
	settings := read(runDir + "/*.??*") // without the directory certs.d
	for unit, text := range read(component.UnitDir + "/*.service") {
		for range 2 { // kube-proxy's settings name more of them
			for file, more := range settings {
				if strings.Contains(text, "/"+file) && !strings.Contains(text, more) {
					text += more
				}
			}
		}
		if strings.Contains(text, "/"+name+".crt") || strings.Contains(text, `"`+name+".crt") {
			users = append(users, unit)
		}
	}
	return users
}

// isShown reports whether the meter serves with a certificate.
func isShown(h *Agent, cert *x509.Certificate) bool {
	now := h.Metrics.Target()
	return now != nil && slices.Equal(now.TLS.Certificates[0].Certificate[0], cert.Raw)
}
