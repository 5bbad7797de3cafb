package component

import (
	"context"
	"slices"
	"testing"
	"time"

	"roost/appliance/spec"
)

type drained struct {
	*fake
	calls *[]string
}

func (d drained) Drain(_ context.Context, _ *spec.Config, force bool) ([]string, error) {
	if force {
		*d.calls = append(*d.calls, "forced drain")
	}
	return []string{"a VM"}, nil
}

func (drained) Uncordon(context.Context, *spec.Config) error { return nil }

type halted struct{ drained }

func (h halted) Halt(context.Context) error { *h.calls = append(*h.calls, "halt"); return nil }

func TestHalt(t *testing.T) {
	m := &machine{facts: map[string]bool{}, broken: map[string]string{}, slow: map[string]time.Duration{}}
	var ofPods, ofVMs []string
	pods := halted{drained{&fake{machine: m, names: []string{"kubelet"}}, &ofPods}}
	vms := drained{&fake{machine: m, names: []string{"libvirt"}}, &ofVMs}
	a := &Agent{
		Components: []Component{pods, vms}, Image: []string{"fake"}, Now: time.Now, Log: discard(),
		Halted: func() bool { return true },
	}
	config := &spec.Config{Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}}}}
	a.Configure(config)
	got := slices.Concat(a.Halt(t.Context()), ofPods, ofVMs)
	if !slices.Equal(got, []string{"a VM", "halt", "forced drain"}) {
		t.Errorf("remaining workloads and calls: %q", got)
	}
	for _, c := range a.Components {
		if err := a.Ensure(t.Context(), c, config); err != nil {
			t.Fatal(err)
		}
	}
	if m.facts["kubelet"] || !m.facts["libvirt"] {
		t.Errorf("only the steps of a Halter must not run: %v", m.facts)
	}
}
