package component

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/spec"
)

// checked is a component whose cluster is full and can be silent.
type checked struct {
	fake

	mu   sync.Mutex // guards the fields below
	used float64
	err  error
}

func (c *checked) set(used float64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used = used
	c.err = err
}

func (c *checked) Checks() []Check {
	return []Check{{Source: "store", ErrorKind: "ceph-silent", Find: func(
		_ context.Context, _ *spec.Config, f *Faults,
	) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		f.Measure("ceph-full", "ceph", nil, c.used, fmt.Sprintf("%g %% full", c.used))
		return c.err
	}}}
}

// settled is what each source said last.
type settled struct {
	mu   sync.Mutex // guards said
	said map[string][]string
}

func (s *settled) settle(source string, wrong []api.Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.said[source] = []string{}
	for _, c := range wrong {
		s.said[source] = append(s.said[source], fmt.Sprintf("%s %s %s: %s", c.Severity, c.Kind, c.Entity, c.Text))
	}
}

func (s *settled) is(t *testing.T, when string, want map[string][]string) {
	t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for source, list := range want {
		if have, ok := s.said[source]; !ok && list != nil || ok && list == nil || !slices.Equal(have, list) {
			t.Errorf("%s: %s says %q, want %q", when, source, have, list)
		}
	}
}

// TestChecks follows a component from its start to its end: silence is an alarm of its own, and clears no other.
func TestChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{
			facts: map[string]bool{}, broken: map[string]string{},
			slow: map[string]time.Duration{"one": 40 * time.Second},
		}
		c := &checked{fake: fake{machine: m, names: []string{"one"}}, used: 90}
		got := &settled{said: map[string][]string{}}
		var expected []string
		a := &Agent{
			Components: []Component{c}, Image: []string{"fake"}, Reconcile: got.settle, ID: "1", Node: "worker-0",
			Expect: func(source string) { expected = append(expected, source) },
		}
		a.Configure(&spec.Config{Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}}}})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- a.Run(ctx) }()

		time.Sleep(20 * time.Second)
		got.is(t, "while it starts", map[string][]string{"store": nil, "store-answers": nil})
		if !slices.Equal(expected, []string{"store", "store-answers"}) {
			t.Errorf("while it starts, %q are expected", expected)
		}
		time.Sleep(time.Minute)
		full := []string{"major ceph-full ceph: 90 % full"}
		got.is(t, "ready", map[string][]string{"store": full, "store-answers": {}})
		c.set(0, errors.New("connection refused"))
		time.Sleep(checkInterval)
		got.is(t, "silent", map[string][]string{
			"store": full, "store-answers": {"critical ceph-silent ceph: connection refused"},
		})
		c.set(82, nil)
		time.Sleep(checkInterval)
		got.is(t, "a little under the limit", map[string][]string{
			"store": {"major ceph-full ceph: 82 % full"}, "store-answers": {},
		})
		c.set(79, nil)
		time.Sleep(checkInterval)
		got.is(t, "well under the limit", map[string][]string{"store": {}})
		c.set(90, nil)
		time.Sleep(checkInterval)
		a.Configure(&spec.Config{})
		time.Sleep(checkInterval)
		got.is(t, "no longer wanted", map[string][]string{"store": {}, "store-answers": {}})
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// TestNoChecksOfMissingComponent checks that a component that the release does not have only fails to start.
func TestNoChecksOfMissingComponent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &checked{fake: fake{machine: &machine{}}, err: errors.New("connection refused")}
		got := &settled{said: map[string][]string{}}
		a := &Agent{Components: []Component{c}, Reconcile: got.settle}
		a.Configure(&spec.Config{Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}}}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := a.Run(ctx); err != nil {
			t.Fatal(err)
		}
		got.is(t, "after an hour", map[string][]string{"store": {}, "store-answers": {}})
		if status := a.Status(); len(status) != 1 || status[0].State != api.Failed {
			t.Errorf("got %+v", status)
		}
	})
}

// TestCertificates tells of the certificate that ends first, once its renewal is ten days late.
func TestCertificates(t *testing.T) {
	now := time.Date(2026, 12, 20, 0, 0, 0, 0, time.UTC)
	day := 24 * time.Hour
	issue := func(age time.Duration) []byte {
		key, err := certificate.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		cert, err := certificate.Issuer{Key: key}.Sign(&x509.Certificate{}, key.Public(), now.Add(-age),
			certificate.LeafLifetime)
		if err != nil {
			t.Fatal(err)
		}
		return []byte(certificate.Encode(cert))
	}
	for _, test := range []struct {
		ages []time.Duration
		want string
	}{
		{[]time.Duration{day, 69 * day}, "[]"},
		{[]time.Duration{day, 75 * day}, "[minor worker-0: certificate 1 of ceph expires on 2027-01-04]"},
		{[]time.Duration{84 * day, 75 * day}, "[major worker-0: certificate 0 of ceph expires on 2026-12-26]"},
		{[]time.Duration{100 * day}, "[major worker-0: certificate 0 of ceph expires on 2026-12-10]"},
	} {
		f := &Faults{Host: "host/1", Node: "worker-0", Now: now}
		chains := map[string][]byte{"none": nil}
		for i, age := range test.ages {
			chains[fmt.Sprint(i)] = issue(age)
		}
		f.Certificates("ceph", chains)
		got := []string{}
		for _, c := range f.Conditions() {
			got = append(got, string(c.Severity)+" "+c.Text)
		}
		if fmt.Sprint(got) != test.want {
			t.Errorf("%v: got %v, want %s", test.ages, got, test.want)
		}
	}
}
