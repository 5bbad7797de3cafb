package kubernetes

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

// withVolumes is a host of a site with Ceph, whose release has the driver.
func withVolumes(t *testing.T) (*Agent, *fakeMachine) {
	h, m := newHost(t)
	h.Image = append(h.Image, images.Component{Name: volumesPart})
	h.Ceph = func(context.Context, api.CredentialRequest) (*api.Credentials, error) {
		m.act("join ceph")
		return &api.Credentials{Address: "[v2:10.77.0.2:3300/0]", Secrets: map[string][]byte{"fsid": []byte("an-id"),
			"client.kubernetes": []byte("SECRET==")}}, nil
	}
	return h, m
}

func stored() *spec.Config {
	return &spec.Config{
		Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}, Ceph: &spec.Ceph{}}},
	}
}

// TestVolumes brings volumes up where the site has Ceph, with a key that only the driver's file has, and takes them
// away before what they stand on.
func TestVolumes(t *testing.T) {
	h, m := withVolumes(t)
	follow(t, h)
	if err := ensure(t, h, stored()); err != nil {
		t.Fatal(err)
	}
	want := []string{"start kube-proxy.service", "join ceph", "start volumes.service", "start volumed.service",
		"start csi-provisioner.service", "start csi-resizer.service"}
	if i := slices.Index(m.acts, want[0]); i < 0 || !slices.Equal(m.acts[i:], want) {
		t.Errorf("did %q", m.acts)
	}
	keyring, err := os.ReadFile(filepath.Join(m.root, keyDir, volumesKey))
	if err != nil || string(keyring) != "[client.kubernetes]\n\tkey = SECRET==\n" {
		t.Errorf("keyring %q: %v", keyring, err)
	}
	err = filepath.WalkDir(m.root, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(path, volumesKey) {
			return err
		}
		content, err := os.ReadFile(path)
		if strings.Contains(string(content), "SECRET==") {
			t.Errorf("%s has the key of Ceph", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	m.acts = nil
	if err := ensure(t, h, stored()); err != nil || len(m.acts) > 0 {
		t.Errorf("did again %q, %v", m.acts, err)
	}
	if err := ensure(t, h, &spec.Config{}); err != nil {
		t.Fatal(err)
	}
	want = []string{"stop kubelet.service", "stop snapshot-controller.service", "stop csi-snapshotter.service",
		"stop csi-resizer.service", "stop csi-provisioner.service",
		"stop volumed.service", "stop volumes.service", "stop kube-scheduler.service"}
	if i := slices.Index(m.acts, want[0]); i < 0 || !slices.Equal(m.acts[i:i+len(want)], want) {
		t.Errorf("did %q", m.acts)
	}
}

// TestVolumesFollowMonitors changes the monitors of a host that has the ceph.conf of an earlier release. It needs
// neither the site nor a restart.
func TestVolumesFollowMonitors(t *testing.T) {
	h, m := withVolumes(t)
	follow(t, h)
	if err := ensure(t, h, stored()); err != nil {
		t.Fatal(err)
	}
	if err := h.Keys.Write(volumesConf, []byte("[global]\nfsid = an-id\nmon_host = 10.77.0.2\n")); err != nil {
		t.Fatal(err)
	}
	m.acts = nil
	placement := h.Placement().Clone()
	h.Placement = func() *api.Placement { return placement }
	const want = "fsid = an-id\nmon_host = [v2:10.77.0.3:3300/0,v1:10.77.0.3:6789/0],[v2:10.77.0.4:3300/0,"
	for _, monitors := range []api.Instances{{{Address: "10.77.0.3"}, {Address: "10.77.0.4"}}, nil} {
		placement.Monitors = monitors
		if err := ensure(t, h, stored()); err != nil || len(m.acts) > 0 {
			t.Errorf("did %q: %v", m.acts, err)
		}
		if conf, err := h.Keys.Read(volumesConf); err != nil || !strings.Contains(string(conf), want) {
			t.Errorf("with monitors %v, ceph.conf is %q: %v", monitors, conf, err)
		}
	}
}

// TestWitnessGivesUpVolumes: a witness runs the driver and keeps its key only while it has ceph.monitor.
func TestWitnessGivesUpVolumes(t *testing.T) {
	h, m := withVolumes(t)
	h.Witness = true
	follow(t, h)
	for _, monitor := range []bool{true, false, true} {
		c := stored()
		c.Ceph.Monitor = monitor
		if err := ensure(t, h, c); err != nil {
			t.Fatal(err)
		}
		for _, file := range []string{keyDir + "/" + volumesKey, unitDir + "/volumed.service"} {
			if _, err := os.Stat(filepath.Join(m.root, file)); (err == nil) != monitor {
				t.Errorf("%s with ceph.monitor %t: %v", file, monitor, err)
			}
		}
	}
}

// TestNoVolumes leaves volumes out where the site has no Ceph or the release no driver, and on a witness.
func TestNoVolumes(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(*Agent)
		config *spec.Config
	}{
		{"no Ceph", func(*Agent) {}, wanted()},
		{"no driver", func(h *Agent) { h.Image = h.Image[:1] }, stored()},
		{"witness", func(h *Agent) { h.Witness = true }, stored()},
	} {
		t.Run(test.name, func(t *testing.T) {
			h, m := withVolumes(t)
			test.change(h)
			follow(t, h)
			if err := ensure(t, h, test.config); err != nil {
				t.Fatal(err)
			}
			if slices.Contains(m.acts, "join ceph") ||
				slices.ContainsFunc(m.acts, func(a string) bool {
					return strings.Contains(a, "volume") ||
						strings.Contains(a, "csi")
				}) {
				t.Errorf("did %q", m.acts)
			}
		})
	}
}

// TestVolumeAccess demands all that rbd needs.
func TestVolumeAccess(t *testing.T) {
	good := api.Credentials{Address: "[v2:10.77.0.2:3300/0]", Secrets: map[string][]byte{"fsid": []byte("an-id"),
		"client.kubernetes": []byte("k")}}
	conf, keyring, err := volumeAccess(&good)
	if err != nil || !strings.HasPrefix(string(conf), "[global]\nfsid = an-id\nmon_host = [v2:10.77.0.2:3300/0]\n") ||
		string(keyring) != "[client.kubernetes]\n\tkey = k\n" {
		t.Errorf("got %q, %q, %v", conf, keyring, err)
	}
	for _, incomplete := range []api.Credentials{{Secrets: good.Secrets}, {Address: good.Address},
		{Address: good.Address, Secrets: map[string][]byte{"fsid": []byte("x"), "client.volumes": []byte("k")}}} {
		if _, _, err := volumeAccess(&incomplete); err == nil {
			t.Errorf("took %+v", incomplete)
		}
	}
}

// TestOrder gives pods their network before volumes are waited for, and nodes with a control plane their role.
func TestOrder(t *testing.T) {
	h, _ := withVolumes(t)
	config := wanted()
	config.Ceph = &spec.Ceph{}
	for _, control := range []bool{true, false} {
		h.ID = map[bool]string{true: "h1", false: "h2"}[control]
		var names []string
		for _, step := range h.Steps(config) {
			names = append(names, step.Name)
		}
		network := slices.Index(names, "network")
		volumes := slices.Index(names, "Ceph access")
		if network < 0 || volumes < network || slices.Contains(names, "node role") != control {
			t.Errorf("control %v: steps are %q", control, names)
		}
	}
}
