package kubernetes

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/localvolume"
	"roost/appliance/component/volume/local"
	"roost/appliance/component/volume/local/localtest"
	"roost/appliance/spec"
)

// addLocalVolume gives a host the driver and a used volume.
func addLocalVolume(t *testing.T, h *Agent, name string) {
	t.Helper()
	for _, file := range []string{localProgram, local.Dir + "/" + name} {
		file = filepath.Join(h.Root, file)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestLocalDriverOutlastsItsVolumes also shows that a failure of provisioning does not fail the component: this API
// server has no storage classes.
func TestLocalDriverOutlastsItsVolumes(t *testing.T) {
	h, m := newHost(t)
	follow(t, h)
	addLocalVolume(t, h, "a")
	config := wanted()
	status := api.ServiceStatus{}
	config.Kubernetes.Disable = []string{spec.AddonLocalVolumes}
	if err := ensure(t, h, config); err != nil || !slices.Contains(m.acts, "start "+localUnit) {
		t.Fatalf("did %q: %v", m.acts, err)
	}
	h.Report(config, &status)
	if status.LocalVolumes != 1 {
		t.Errorf("the host reports %d volumes", status.LocalVolumes)
	}
	if err := h.localPool().Delete("a"); err != nil {
		t.Fatal(err)
	}
	m.acts = nil
	if err := ensure(t, h, config); err != nil || !slices.Equal(m.acts, []string{"stop " + localUnit}) {
		t.Errorf("did %q: %v", m.acts, err)
	}
}

// TestPinnedPodsDoNotMove keeps a pod running until the shutdown, because no other node could start it.
func TestPinnedPodsDoNotMove(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	addLocalVolume(t, h, "pvc-u")
	c.put(kube.ClaimPath("n", "data"), `{"spec":{"volumeName":"pvc-u"}}`)
	c.put("/api/v1/pods", `{"items":[{"metadata":{"namespace":"n","name":"db-0",
		"ownerReferences":[{"kind":"StatefulSet","uid":"s","controller":true}]},"spec":{"nodeName":"one","volumes":[
		{"persistentVolumeClaim":{"claimName":"data"}},{"persistentVolumeClaim":{"claimName":"other"}}]}}]}`)
	if left := h.Move(t.Context(), wanted()); len(left) > 0 || len(h.move.groups) > 0 {
		t.Errorf("the move waits for %q of %v", left, h.move.groups)
	}
	impact, err := h.Stop(t.Context(), wanted())
	if err != nil || !slices.Contains(impact.Stops, "pods with local volumes, which keep their data: n/db-0") {
		t.Errorf("got %+v, %v", impact, err)
	}
}

// TestLocalVolumesLeaveRoomForVMs orders half of a state partition of 256 MiB.
func TestLocalVolumesLeaveRoomForVMs(t *testing.T) {
	for _, withVMs := range []bool{false, true} {
		r := &reconciler{Agent: &Agent{Root: localtest.Mount(t, t.TempDir()).Dir}}
		r.space = 256 << 20
		r.withVMs = withVMs
		report, err := localvolume.ExecuteOrders(r.limitedPool(),
			localvolume.Orders{"a": {Size: 128 << 20, Create: true}}, true)
		if _, refused := report.Refused["a"]; err != nil || refused != withVMs {
			t.Errorf("with VMs %v: %+v, %v", withVMs, report, err)
		}
	}
}

func TestTopologyIsHostLabel(t *testing.T) {
	if local.TopologyKey != hostLabel {
		t.Error("volumes are pinned to a label that the kubelet does not set")
	}
}
