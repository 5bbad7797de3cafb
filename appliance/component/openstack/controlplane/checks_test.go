package controlplane

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// TestSilent names the services that do not answer, or what is before them all.
func TestSilent(t *testing.T) {
	projects := []deployment.Project{{Name: "keystone"}, {Name: "nova"}, {Name: "horizon"}}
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
		f := openstacktest.NewFaults()
		reportAPIs(f, projects, test.silent)
		if got := componenttest.Lines(t, f.Conditions()); got != test.want {
			t.Errorf("%v: got %s", test.silent, got)
		}
	}
}

// TestQueues judges queues of the message broker.
func TestQueues(t *testing.T) {
	for _, test := range []struct {
		queues []deployment.Backlog
		err    error
		want   string
	}{
		{[]deployment.Backlog{{Queue: "conductor", Consumers: 1}, {Queue: "scheduler", Consumers: 3}}, nil, ""},
		{[]deployment.Backlog{
			{Queue: "conductor", Consumers: 1, Messages: 7}, {Queue: "scheduler"}, {Queue: "other", Missing: true},
		}, nil,
			"major openstack-queue-stuck openstack: 7 messages wait in queue conductor; " +
				"queue scheduler has no consumer; queue other has no consumer\n"},
		{nil, errors.New("connection refused"),
			"major openstack-queue-stuck openstack: the message queue is not responding: connection refused\n"},
	} {
		f := openstacktest.NewFaults()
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
	h := &Agent{Part: deployment.Part{Root: t.TempDir(), Machine: &openstacktest.Machine{}, Now: time.Now},
		Placed: openstacktest.Placed}
	h.Open = func(string) (Database, error) { return db, nil }
	config := &spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}}}
	const want = `major machine-failed openstack/machine/1: virtual machine web failed: No valid host was found
minor machine-change-long openstack/machine/2: virtual machine db is not ready: migrating since 11:01:00
warning machine-unconfirmed openstack/machine/3: virtual machine big was resized or migrated, and awaits confirmation since 11:02:00
major machine-failed openstack/machine/7: virtual machine homeless failed
minor machines-together openstack/group/8: virtual machines a, b of group apart all run on controller-0
`
	f := openstacktest.NewFaults()
	if err := h.findInstances(t.Context(), config, f); err != nil {
		t.Fatal(err)
	}
	if got := componenttest.Lines(t, f.Conditions()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	db = nil
	checks := h.Checks()
	check := checks[slices.IndexFunc(checks, func(c component.Check) bool { return c.Source == "openstack-machines" })]
	err := check.Find(t.Context(), config, openstacktest.NewFaults())
	synctest.Test(t, func(t *testing.T) {
		if got := componenttest.Failure(t, check, err); !strings.HasPrefix(got, "critical openstack-database-down ") {
			t.Errorf("without a database there is %q", got)
		}
	})
}
