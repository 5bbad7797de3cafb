package hypervisor

import (
	"context"
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/spec"
)

const kvmDevice = "dev/kvm"

// missesKVM reports whether this host emulates its VMs although it should not: it is a physical machine, or other
// hypervisors have KVM. A site that consists of containers or VMs is a lab.
func (a *Agent) missesKVM() bool {
	if a.HasFile(kvmDevice) || a.HasFile("run/systemd/container") {
		return false
	}
	if cloud := a.CurrentPlacement().Cloud; cloud != nil && cloud.KVM {
		return true
	}
	info, err := os.ReadFile(filepath.Join("/", a.Root, "proc/cpuinfo"))
	return err == nil && !slices.Contains(strings.Fields(string(info)), "hypervisor")
}

// findEmulation detects a hypervisor without KVM.
func (a *Agent) findEmulation(_ context.Context, _ *spec.Config, f *component.Faults) error {
	if a.missesKVM() {
		f.Add("hypervisor-emulated", f.Host, nil, f.Node+" has no KVM, and emulates the CPUs of VMs")
	}
	return nil
}

// cpuModels are the sorted names of the CPU models that a host's QEMU has.
type cpuModels struct{ known, usable []string }

// parseCPUModels reads libvirt's domain capabilities. Without KVM, nova accepts every model.
func parseCPUModels(text string, kvm bool) (*cpuModels, error) {
	var capabilities struct {
		Models []struct {
			Name   string `xml:",chardata"`
			Usable string `xml:"usable,attr"` // absent for the model of the host
		} `xml:"cpu>mode>model"`
	}
	if err := xml.Unmarshal([]byte(text), &capabilities); err != nil {
		return nil, err
	}
	out := &cpuModels{}
	for _, m := range capabilities.Models {
		if m.Usable == "" {
			continue
		}
		out.known = append(out.known, m.Name)
		if m.Usable != "no" || !kvm {
			out.usable = append(out.usable, m.Name)
		}
	}
	slices.Sort(out.known)
	slices.Sort(out.usable)
	return out, nil
}

// cpuModelStep returns the step that reads the CPU models for the site, which checks changes against them. A model that
// was set before, and does not exist, fails here instead of in a restart loop of nova-compute.
func (a *Agent) cpuModelStep(r *reconciler) component.Step {
	check := func(ctx context.Context) error {
		models := a.readCPUModels(ctx)
		want := r.Spec.CPUModel
		if want == "" || models == nil || len(models.known) == 0 ||
			slices.ContainsFunc(models.known, func(name string) bool { return strings.EqualFold(name, want) }) {
			return nil
		}
		return fmt.Errorf("QEMU has no CPU model %s; set openstack.cpuModel to one of %s", want,
			strings.Join(models.usable, ", "))
	}
	return component.Step{Name: "CPU model", Check: check, Apply: check}
}

// readCPUModels returns the models, which do not change during a boot, or nil if libvirt does not respond.
func (a *Agent) readCPUModels(ctx context.Context) *cpuModels {
	a.mu.Lock()
	models := a.cpuModels
	a.mu.Unlock()
	if models != nil {
		return models
	}
	kind := "qemu"
	kvm := a.HasFile(kvmDevice)
	if kvm {
		kind = "kvm"
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if text, err := a.virsh(ctx, "", "domcapabilities", "--virttype", kind); err == nil {
		models, _ = parseCPUModels(text, kvm) // nova-compute still checks the model
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cpuModels = models
	return models
}
