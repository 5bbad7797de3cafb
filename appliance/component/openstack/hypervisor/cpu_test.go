package hypervisor

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack/openstacktest"
)

func TestHostWithoutKVM(t *testing.T) {
	for name, test := range map[string]struct {
		file, flags     string
		othersHaveKVM   bool
		alarm, disabled bool
	}{
		"with KVM":             {file: kvmDevice, othersHaveKVM: true},
		"off in the firmware":  {othersHaveKVM: true, alarm: true, disabled: true},
		"off on all hosts":     {alarm: true},
		"a lab of VMs":         {flags: "hypervisor"},
		"a VM without nesting": {flags: "hypervisor", othersHaveKVM: true, alarm: true, disabled: true},
		"a container":          {file: "run/systemd/container", othersHaveKVM: true},
	} {
		n, h, c := drainedHost(t)
		n.Placement.Cloud.KVM = test.othersHaveKVM
		openstacktest.WriteFile(t, h.Root, "proc/cpuinfo", "flags\t: fpu "+test.flags+" sse\n")
		if test.file != "" {
			openstacktest.WriteFile(t, h.Root, test.file, "")
		}
		r, _, _ := h.logIn(t.Context(), c)
		f := openstacktest.NewFaults()
		err := h.schedulingStep(r, false).Check(t.Context())
		if err != nil || h.findEmulation(t.Context(), c, f) != nil ||
			strings.Contains(componenttest.Lines(t, f.Conditions()), "hypervisor-emulated") != test.alarm ||
			(n.Service.Reason == cordonKVM) != test.disabled {
			t.Errorf("%s: %v, %+v, %v", name, f.Conditions(), n.Service, err)
		}
	}
}

func TestCPUModels(t *testing.T) {
	const capabilities = `<domainCapabilities><cpu>
		<mode name='host-model' supported='yes'><model fallback='forbid'>Host</model></mode>
		<mode name='custom' supported='yes'>
			<model usable='yes' vendor='Intel' canonical='Nehalem-v1'>Nehalem</model>
			<model usable='no' vendor='AMD'>EPYC</model><blockers model='EPYC'><feature name='sse4a'/></blockers>
		</mode></cpu></domainCapabilities>`
	_, h, c := drainedHost(t)
	for kvm, want := range map[bool]string{true: "[Nehalem]", false: "[EPYC Nehalem]"} {
		var err error
		h.cpuModels, err = parseCPUModels(capabilities, kvm)
		if err != nil || fmt.Sprint(h.cpuModels.usable) != want {
			t.Fatalf("with KVM: %v, got %+v, %v", kvm, h.cpuModels, err)
		}
		for model, starts := range map[string]bool{"": true, "nehalem": true, "EPYC": true, "Nehalen": false} {
			c.OpenStack.CPUModel = model
			r, _ := h.newReconciler(c)
			if err := h.cpuModelStep(r).Check(t.Context()); (err == nil) != starts {
				t.Errorf("model %q: %v", model, err)
			}
		}
	}
}
