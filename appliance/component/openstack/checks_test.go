package openstack

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

func collect() *component.Faults { return &component.Faults{Host: "host/1", Node: "controller-0"} }

// TestSilent names the services that do not answer, or what is before them all.
func TestSilent(t *testing.T) {
	projects := []project{{name: "keystone"}, {name: "nova"}, {name: "horizon"}}
	for _, test := range []struct {
		silent []error
		want   string
	}{
		{[]error{nil, nil, nil}, ""},
		{[]error{errors.New("keystone answers 503"), nil, errors.New("horizon does not answer: timeout")},
			`critical openstack-silent openstack/service/keystone: keystone answers 503
major openstack-silent openstack/service/horizon: horizon does not answer: timeout
`},
		{[]error{errors.New("keystone answers 503"), errors.New("nova answers 503"), errors.New("horizon answers 503")},
			"critical openstack-silent openstack/service/all: none of OpenStack's services responds: keystone answers 503\n"},
	} {
		f := collect()
		reportAPIs(f, projects, test.silent)
		if got := componenttest.Lines(t, f.Conditions()); got != test.want {
			t.Errorf("%v: got %s", test.silent, got)
		}
	}
}

// TestQueues judges queues of the message broker.
func TestQueues(t *testing.T) {
	for _, test := range []struct {
		queues []backlog
		err    error
		want   string
	}{
		{[]backlog{{queue: "conductor", consumers: 1}, {queue: "scheduler", consumers: 3}}, nil, ""},
		{[]backlog{
			{queue: "conductor", consumers: 1, messages: 7}, {queue: "scheduler"}, {queue: "other", missing: true},
		}, nil,
			"major openstack-queue-stuck openstack: 7 messages wait in queue conductor; " +
				"queue scheduler has no consumer; queue other has no consumer\n"},
		{nil, errors.New("connection refused"),
			"major openstack-queue-stuck openstack: the message queue is not responding: connection refused\n"},
	} {
		f := collect()
		reportQueues(f, test.queues, test.err)
		if got := componenttest.Lines(t, f.Conditions()); got != test.want {
			t.Errorf("%v: got %s", test.queues, got)
		}
	}
}

// records is a database that answers with rows, by a word in the query.
type records map[string][]string

func (r records) Close() error                       { return nil }
func (r records) Exec(context.Context, string) error { return errors.New("nothing is to be changed") }

func (r records) Query(_ context.Context, query string) (list []string, err error) {
	if r == nil {
		return nil, errors.New("no such file or directory")
	}
	for word, rows := range r {
		if strings.Contains(query, word) {
			list = append(list, rows...)
		}
	}
	return list, nil
}

// TestMachines judges rows of nova's tables.
func TestMachines(t *testing.T) {
	db := records{
		"FROM nova.instances": {
			`{"id": "1", "name": "web", "state": "error", "task": null,
				"fault": "No valid host was found.", "began": "2026-12-20T11:00:00Z"}`,
			`{"id": "2", "name": "db", "state": "active", "task": "migrating",
				"fault": null, "began": "2026-12-20T11:01:00Z"}`,
			`{"id": "3", "name": "big", "state": "resized", "task": null,
				"fault": null, "began": "2026-12-20T11:02:00Z"}`,
		},
		"FROM nova_cell0.instances": {`{"id": "7", "name": "homeless", "state": "error", "task": null,
				"fault": null, "began": null}`},
		"FROM nova_api.instance_group_policy": {
			`{"id": "8", "name": "apart", "host": "controller-0", "machines": "a, b"}`,
		},
	}
	h := &Controller{Host: Host{Root: t.TempDir(), Machine: &machine{}, Now: time.Now}, Placed: placed}
	h.Open = func(string) (Database, error) { return db, nil }
	config := &spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}}}
	const want = `major machine-failed openstack/machine/1: virtual machine web failed: No valid host was found
minor machine-change-long openstack/machine/2: virtual machine db is not ready: migrating since 11:01:00
warning machine-unconfirmed openstack/machine/3: virtual machine big was resized or migrated, and awaits confirmation since 11:02:00
major machine-failed openstack/machine/7: virtual machine homeless failed
minor machines-together openstack/group/8: virtual machines a, b of group apart all run on controller-0
`
	f := collect()
	if err := h.findInstances(t.Context(), config, f); err != nil {
		t.Fatal(err)
	}
	if got := componenttest.Lines(t, f.Conditions()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	db = nil
	checks := h.Checks()
	check := checks[slices.IndexFunc(checks, func(c component.Check) bool { return c.Source == "openstack-machines" })]
	err := check.Find(t.Context(), config, collect())
	synctest.Test(t, func(t *testing.T) {
		if got := componenttest.Failure(t, check, err); !strings.HasPrefix(got, "critical openstack-database-down ") {
			t.Errorf("without a database there is %q", got)
		}
	})
}

// TestUplinks pulls the cable of a physical network.
func TestUplinksCut(t *testing.T) {
	h := &Compute{Host: Host{Root: t.TempDir(), Node: "controller-0"}}
	for name, files := range map[string]map[string]string{
		"phy-outside": {"address": "52:54:00:00:00:0b\n", "carrier": "1\n"}, // the switch that Roost makes of it
		"eth1":        {"address": "52:54:00:00:00:0b\n", "carrier": "0\n"},
		"eth2":        {"address": "52:54:00:00:00:0c\n", "carrier": "1\n"},
	} {
		dir := filepath.Join(h.Root, "sys/class/net", name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for file, text := range files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	config := &spec.Config{
		Shared: spec.Shared{
			Components: spec.Components{OpenStack: &spec.OpenStack{Physical: map[string]string{
				"outside": "52:54:00:00:00:0B", "inside": "52:54:00:00:00:0c", "lost": "52:54:00:00:00:0d",
				"nowhere": "",
			}}},
		},
	}
	f := collect()
	if err := h.findUplinks(t.Context(), config, f); err != nil {
		t.Fatal(err)
	}
	const cut = "major provider-network-cut openstack/network/"
	want := cut + "lost: controller-0 has no interface 52:54:00:00:00:0d, the uplink of physical network lost\n" +
		cut + "outside: interface eth1 of controller-0, the uplink of physical network outside, has no carrier\n"
	if got := componenttest.Lines(t, f.Conditions()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// TestDown tells of a host that runs no virtual machines: from its units, and from what OpenStack says.
func TestDown(t *testing.T) {
	answers := map[string]string{
		"/v3/auth/tokens": `{"token": {}}`,
		"/v2.0/agents": `{"agents": [{"binary": "ovn-controller", "alive": true},
			{"binary": "neutron-ovn-metadata-agent", "alive": true}]}`,
		"/v2.1/os-hypervisors/detail": `{"hypervisors": [{"state": "down", "service": {"host": "controller-0"}}]}`,
		"/v2.1/servers/detail":        `{"servers": []}`,
	}
	s := componenttest.NewSigner(t)
	address := serveAPIs(t, s, answers)
	m := &machine{running: map[string]time.Time{}}
	for _, unit := range append(vmUnits(), unitSwitchDatabase, unitSwitch, unitChassis, unitMetadata) {
		m.running[unit] = time.Now()
	}
	locked := false
	h := &Compute{RunsWorkloads: true, Placed: placed, Locked: func() bool { return locked }, Host: Host{
		Machine: m, Node: "controller-0", Now: time.Now, Controllers: []string{"https://10.0.0.2:7443"},
		Keys: keep{"ca.crt": []byte(s.RootPEM()),
			secretsFile: []byte(`{"queue": "YQ==", "metadata": "YQ==", "user.nova": "YQ=="}`)},
		Dial: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", address) },
	}}
	config := &spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}}}
	run := func() (text string) {
		for _, check := range h.Checks() {
			f := collect()
			if err := check.Find(t.Context(), config, f); err != nil {
				text += check.Source + ": " + err.Error() + "\n"
			}
			text += componenttest.Lines(t, f.Conditions())
		}
		return text
	}
	const hangs = "major hypervisor-down host/1: controller-0: this host has not registered as a hypervisor with nova yet\n"
	if got := run(); got != hangs {
		t.Errorf("nova-compute hangs: %s", got)
	}
	delete(m.running, unitChassis)
	answers["/v2.1/os-hypervisors/detail"] = strings.ReplaceAll(answers["/v2.1/os-hypervisors/detail"], "down", "up")
	if got := run(); got != "major network-agent-down host/1: controller-0: "+unitChassis+" is inactive\n" {
		t.Errorf("OVN has ended: %s", got)
	}
	if locked = true; run() != "" {
		t.Errorf("a locked host has %s", run())
	}
}
