package api

import (
	"strings"
	"testing"

	"roost/appliance/spec"
)

func pages(t *testing.T, list ...string) (out []spec.HugePages) {
	t.Helper()
	for _, text := range list {
		h, err := spec.ParseHugePages(text)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, *h)
	}
	return out
}

func TestResources(t *testing.T) {
	machine := &Inventory{
		Memory: 8 << 30, NUMA: []NUMANode{{ID: 0, CPUs: "0-1", Memory: 4 << 30}, {ID: 2, CPUs: "4-5", Memory: 4 << 30}},
	}
	machine.CPU.Architecture = "amd64"
	machine.CPU.Threads = 4
	machine.CPU.Flags = []string{"pdpe1gb"}
	small := &Inventory{Memory: 8 << 30}
	small.CPU.Architecture = "amd64"
	small.CPU.Threads = 1
	small.CPU.Flags = []string{"aes"}
	for _, test := range []struct {
		name     string
		platform spec.CPUs
		pages    []spec.HugePages
		machine  *Inventory
		want     string // of the error; empty: it fits
	}{
		{"nothing", "", nil, machine, ""},
		{"one of each", "0", pages(t, "2Mi=512", "1Gi=2"), machine, ""},
		{"beyond a gap", "0,4-5", pages(t, "1Gi=2@0", "1Gi=2@2"), machine, ""},
		{"a machine that says nothing", "0-63", pages(t, "1Gi=4096@7"), &Inventory{}, ""},
		{"no list", "x", nil, machine, "not a CPU number"},
		{"without 0", "1", nil, machine, "include CPU 0"},
		{"missing processor", "0,6", nil, machine, "no CPU 6"},
		{"all processors", "0", nil, small, "all that the machine has"},
		{"size", "", pages(t, "4Mi=1"), machine, `size "4Mi"`},
		{"no page", "", pages(t, "2Mi=0"), machine, "want 1 to"},
		{"too many pages", "", pages(t, "2Mi=999999999"), machine, "want 1 to"},
		{"twice", "", pages(t, "2Mi=1", "2Mi=2"), machine, "twice"},
		{"on a node and everywhere", "", pages(t, "2Mi=1@0", "2Mi=2"), machine, "twice"},
		{"node below zero", "", pages(t, "2Mi=1@-1"), machine, "no such node"},
		{"missing node", "", pages(t, "2Mi=1@1"), machine, "no such node"},
		{
			"more than a node", "", pages(t, "1Gi=4@0", "2Mi=1@0"), machine,
			"4098 MiB of huge pages on NUMA node 0",
		},
		{"more than the platform leaves", "", pages(t, "1Gi=6", "2Mi=1"), machine, "the platform needs 2048"},
		{"no pages of a gibibyte", "", pages(t, "1Gi=1"), small, "does not support this size"},
	} {
		r := spec.Resources{CPU: spec.CPUAllocation{Platform: test.platform}, HugePages: test.pages}
		err := Invalid.Wrap(r.Validate())
		if err == nil {
			err = test.machine.Fits(&r, 2<<30)
		}
		if test.want == "" && err != nil ||
			test.want != "" && (!Invalid.In(err) || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
	}
}

// TestShares gives virtual machines processors and memory.
func TestShares(t *testing.T) {
	machine := &Inventory{}
	machine.CPU.Threads = 4
	for _, test := range []struct {
		platform, machines spec.CPUs
		want               string // of the error; empty: it fits
	}{
		{"0", "", ""}, {"0", "2-3", ""}, {"", "2-3", "for the platform too"}, {"0-1", "1-3", "1 is listed twice"},
		{"0", "3-4", "no CPU 4"}, {"0", "x", "not a CPU number"},
	} {
		r := spec.Resources{CPU: spec.CPUAllocation{Platform: test.platform, Machines: test.machines}}
		err := Invalid.Wrap(r.Validate())
		if err == nil {
			err = machine.Fits(&r, 0)
		}
		if test.want == "" && err != nil ||
			test.want != "" && (!Invalid.In(err) || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%+v: %v", test, err)
		}
	}
	for _, test := range [][4]int{
		{16384, 0, 6656, 6656}, {16384, 1000, 1000, 12312}, {16384, 99999, 13312, 0}, {2048, 0, 0, 0},
	} {
		if machines, pods := (spec.Memory{Machines: test[1]}).Shares(test[0], 0); machines != test[2] ||
			pods != test[3] {
			t.Errorf("%v: got %d, %d", test, machines, pods)
		}
	}
}
