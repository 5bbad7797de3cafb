package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/lab"
	"roost/images/sleep"
)

// ShortLifetime replaces the 90 days of certificates after [Site.ShortenPeriods].
const ShortLifetime = 12 * time.Minute

// shortBackdate replaces the time by which a certificate is valid before its issue.
const shortBackdate = 10 * time.Second

// shortAudit replaces the week of a firewall's audit after [Site.ShortenAudit].
const shortAudit = 4 * time.Minute

// ShortenPeriods is the step after which builds use a copy of the sources with minutes in place of days. Containers
// share this computer's clock, so that is the only way for their certificates to expire.
func (s *Site) ShortenPeriods() {
	s.T.Helper()
	s.shorten(map[string]map[string]time.Duration{
		"appliance/api/certificate/issuer.go": {"LeafLifetime": ShortLifetime, "Backdate": shortBackdate},
		"appliance/manager/software/prune.go": {"pruneAge": time.Minute, "pruneFirst": 1, "pruneInterval": 1},
	})
}

// ShortenAudit is the step after which builds use a copy of the sources in which a site without a firewall audits for
// minutes instead of a week.
func (s *Site) ShortenAudit() {
	s.T.Helper()
	s.shorten(map[string]map[string]time.Duration{
		"appliance/manager/config/defaults.go": {"auditPeriod": shortAudit},
	})
}

// shorten replaces constants, which are listed by file and name.
func (s *Site) shorten(constants map[string]map[string]time.Duration) {
	s.T.Helper()
	s.Step("copy the sources, with shorter periods", func(ctx context.Context) error {
		const script = `mkdir -p "$1"; cd "$2"
			git -c safe.directory="$2" ls-files -coz --exclude-standard | tar -c --null -T - | tar -x -C "$1"`
		source := s.Fixture.Source
		s.Fixture = &Fixture{Source: s.Path("short", "source"), Dir: s.Path("short"), Keys: s.Fixture.Keys}
		err := Tool(ctx, "sh", "-ec", script, "sh", s.Fixture.Source, source)
		for file, values := range constants {
			if err == nil {
				err = setConstants(filepath.Join(s.Fixture.Source, file), values)
			}
		}
		return err
	})
}

func setConstants(file string, values map[string]time.Duration) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	for name, value := range values {
		line := regexp.MustCompile(`(?m)^\t` + name + ` += .*`)
		if !line.Match(text) {
			return fmt.Errorf("%s has no constant %s", file, name)
		}
		text = line.ReplaceAll(text, fmt.Appendf(nil, "\t%s = time.Duration(%d)", name, value))
	}
	return os.WriteFile(file, text, 0o644)
}

// AwaitExpiry waits until the certificates that were issued before a time have expired.
func (s *Site) AwaitExpiry(ctx context.Context, issued time.Time) error {
	s.AllowIdle(ShortLifetime + IdleLimit)
	sleep.For(ctx, time.Until(issued.Add(ShortLifetime+time.Second)))
	return ctx.Err()
}

// AwaitKubernetesRenewal returns when the one host's Kubernetes has no certificate to renew within the next minute, and
// has completed the last renewal. A renewal restarts the API server and the kubelet, which ends each kubectl exec.
func (s *Site) AwaitKubernetesRenewal(ctx context.Context) error {
	var issued time.Time
	if err := s.Eventually(ctx, func() error {
		text, err := s.Exec(ctx, s.Controller, "cat /var/lib/roost/kubernetes/apiserver.crt")
		if err != nil {
			return err
		}
		chain, err := certificate.ParseChain([]byte(text))
		if err != nil {
			return err
		}
		if certificate.Renewable(chain[0], time.Now().Add(time.Minute)) {
			return errors.New("the certificates of Kubernetes are about to be renewed")
		}
		issued = chain[0].NotBefore.Add(shortBackdate)
		return nil
	}); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, "controller-0", HasReady(issued, "kubernetes"))
	return err
}

// CheckCertificates fails if a port or a file of a host has an expired certificate, or if none is short-lived.
func (s *Site) CheckCertificates(ctx context.Context, m *lab.Machine) error {
	out, err := s.Exec(ctx, m, `judge() {
			end=$(openssl x509 -noout -enddate 2>/dev/null) || return 0
			left=$(($(date -d "${end#*=}" +%s) - $(date +%s)))
			if [ $left -lt 0 ]; then echo "$1(expired)"; elif [ $left -lt 3600 ]; then echo "$1"; fi
		}
		for address in $(ss -Hltn | awk '{sub(/^\*/, "127.0.0.1", $4); print $4}'); do
			timeout 10 openssl s_client -connect $address </dev/null 2>/dev/null | judge $address &
		done; wait
		cd /var/lib/roost
		for file in $(find . -name '*.crt' -o -name '*.pem'); do judge ${file#./} <$file; done`)
	list := strings.Fields(out)
	s.Figure("short-lived certificates of "+m.Name, strings.Join(list, " "))
	if err == nil && (strings.Contains(out, "(expired)") || !strings.Contains(out, ":")) {
		err = fmt.Errorf("want only valid short-lived certificates, also on ports, got %s", list)
	}
	return err
}
