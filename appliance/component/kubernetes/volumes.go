package kubernetes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/images"
)

// Pods have volumes on Ceph if the site runs Ceph and the release has the driver (component kubernetes-rbd). The
// driver runs on every host, the provisioner and resizer on every server. This package needs only Ceph's monitors and
// a key; the ceph component reports its health.

const (
	volumesPart = "kubernetes-rbd"  // component of the release
	volumesPool = "kubernetes"      // Ceph pool
	volumesUser = "kubernetes"      // Ceph user; its key is the ceph component's secret client.kubernetes
	driverName  = "rbd.roost.local" // CSI driver name

	volumesConf = "ceph.conf"
	volumesKey  = "ceph.keyring"

	kubeletDir   = "/var/lib/kubelet"
	driverSocket = kubeletDir + "/plugins/" + driverName + "/csi.sock"
)

// hasVolumes reports whether the pods of this host have volumes on Ceph.
func (a *Agent) hasVolumes(c *spec.Config) bool {
	return component.MountsPodVolumes(c, a.Witness) &&
		slices.ContainsFunc(a.Image, func(part images.Component) bool { return part.Name == volumesPart })
}

// volumeSteps returns the steps that start the volume driver.
func (r *reconciler) volumeSteps() []component.Step {
	if !r.volumes && r.witness {
		return []component.Step{{Name: "former Ceph access", Check: r.deleteVolumeKey}}
	}
	if !r.volumes {
		return nil
	}
	fetch := component.Step{Name: "Ceph access", Check: r.hasVolumeAccess, Apply: r.fetchVolumeAccess}
	steps := []component.Step{component.PerGeneration(fetch, r.Keys, r.cephGeneration),
		{Name: "Ceph monitors", Check: r.followMonitors},
		{Name: "Ceph blocklist", Check: r.isNotBlocklisted, Limit: 10 * time.Minute}}
	for _, u := range r.volumeUnits() {
		if u.Name == snapshotController {
			steps = append(steps, r.snapshotControllerStep())
		} else {
			steps = append(steps, r.start(u.Name))
		}
	}
	return append(steps, component.Step{Name: "volumes", Check: r.volumesServed, Limit: 2 * time.Minute})
}

// deleteVolumeKey deletes the key that a witness has from an earlier release, or from its time with ceph.monitor.
func (r *reconciler) deleteVolumeKey(context.Context) error {
	if err := os.Remove(r.path(keyDir + "/" + volumesKey)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (r *reconciler) hasVolumeAccess(context.Context) error {
	if r.read(volumesConf) == nil || r.read(volumesKey) == nil {
		return errors.New("the site has not issued access to Ceph yet")
	}
	return nil
}

// fetchVolumeAccess requests the Ceph credentials for Kubernetes from the site.
func (r *reconciler) fetchVolumeAccess(ctx context.Context) error {
	material, err := r.Ceph(ctx, api.CredentialRequest{Schema: 1})
	if err != nil {
		return err
	}
	conf, keyring, err := volumeAccess(material)
	if err != nil {
		return err
	}
	for name, text := range map[string][]byte{volumesConf: conf, volumesKey: keyring} {
		if bytes.Equal(r.read(name), text) {
			continue
		}
		if err := r.Keys.Write(name, text); err != nil {
			return err
		}
	}
	return nil
}

// volumeAccess renders ceph.conf and the keyring for rbd from the monitor address, cluster ID and key.
func volumeAccess(material *api.Credentials) (conf, keyring []byte, err error) {
	id := material.Secrets["fsid"]
	key := material.Secrets["client."+volumesUser]
	if material.Address == "" || id == nil || key == nil {
		return nil, nil, errors.New(
			"cannot use Ceph for volumes: the site's response has no address, cluster ID or key")
	}
	user := volumesUser + string(material.Secrets[access.CephUserSuffix])
	keyring = fmt.Appendf(nil, "[client.%s]\n\tkey = %s\n", user, key)
	return renderVolumesConf(string(id), material.Address), keyring, nil
}

// renderVolumesConf renders ceph.conf. A client moves to another monitor after 8 seconds of silence. If rbd breaks a
// lock by itself, it blocklists the holder for ten years, as the driver does.
func renderVolumesConf(fsid, monitors string) []byte {
	return fmt.Appendf(nil, `[global]
fsid = %s
mon_host = %s
mon_client_ping_interval = 2
mon_client_ping_timeout = 8
rbd_blocklist_expire_seconds = 315360000
`, fsid, monitors)
}

// followMonitors writes the monitors of the placement to ceph.conf, without the site. Ceph's programs read the file at
// each call, and attached volumes follow the monitor map. While the placement has no monitor, the last ones remain.
func (r *reconciler) followMonitors(context.Context) error {
	have := r.read(volumesConf)
	setting := func(name string) string {
		_, rest, _ := strings.Cut(string(have), "\n"+name+" = ")
		value, _, _ := strings.Cut(rest, "\n")
		return value
	}
	want := renderVolumesConf(setting("fsid"), cmp.Or(r.Placement().MonHost(), setting("mon_host")))
	if have == nil || bytes.Equal(have, want) {
		return nil
	}
	return r.Keys.Write(volumesConf, want)
}

// volumesServed returns nil if the driver is registered with the kubelet of this host.
func (r *reconciler) volumesServed(ctx context.Context) error {
	node := struct {
		Spec struct {
			Drivers []struct {
				Name string `json:"name"`
			} `json:"drivers"`
		} `json:"spec"`
	}{}
	err := r.withClient(certKubelet,
		func(client *kube.Client) error {
			return client.Get(ctx, "/apis/storage.k8s.io/v1/csinodes/"+r.node, &node)
		})
	if err != nil {
		return err
	}
	for _, d := range node.Spec.Drivers {
		if d.Name == driverName {
			return nil
		}
	}
	return fmt.Errorf("the driver %[2]s is not registered on node %[1]s yet", r.node, driverName)
}

// volumeUnits returns the volume services in start order.
func (p plan) volumeUnits() []component.Unit {
	if !p.volumes {
		return nil
	}
	units := []component.Unit{
		{Name: "volumes.service"}, // in the image; releases the volumes when it stops
		{Name: "volumed.service", Description: "Volumes of pods on Ceph",
			Head: []string{"Requires=volumes.service", "After=volumes.service network.target",
				"StartLimitIntervalSec=0"},
			Program: []string{"/usr/bin/volumed", "serve", "-node=" + p.node, "-pool=" + volumesPool, "-socket=" +
				driverSocket, "-registry=" + kubeletDir + "/plugins_registry",
				"-conf=" + keyAt(volumesConf), "-id=" + component.CephUser(volumesUser, p.cephGeneration),
				"-keyring=" + keyAt(volumesKey)},
			// It mounts for the entire host, so it has no private mount namespace.
			Lines: append(restartLines(), "OOMScoreAdjust=-900", "NoNewPrivileges=yes", "RestrictSUIDSGID=yes",
				"RestrictRealtime=yes", "LockPersonality=yes",
				"MemoryDenyWriteExecute=yes", "SystemCallArchitectures=native")},
	}
	if p.member {
		units = append(units, p.sidecar("csi-provisioner", "Volumes on request", "--timeout=2m",
			"--default-fstype=ext4"), p.sidecar("csi-resizer", "Larger volumes on request", "--timeout=2m"))
		units = append(units, p.snapshotUnits()...)
	}
	return units
}

// sidecar returns the unit of an upstream CSI sidecar. It runs as root to reach the driver's socket, but has no
// capabilities.
func (p plan) sidecar(program, description string, args ...string) component.Unit {
	confined := slices.DeleteFunc(confinement(),
		func(line string) bool { return strings.HasPrefix(line, "DynamicUser=") })
	return p.volumeClient(program, description, confined, append(args, "--csi-address="+driverSocket)...)
}

// volumeClient returns the unit of an upstream program that uses the API as the user roost:volumes.
func (p plan) volumeClient(program, description string, confined []string, args ...string) component.Unit {
	return component.Unit{
		Name: program + ".service", Description: description, Head: []string{"After=volumed.service",
			"StartLimitIntervalSec=0"},
		Credentials: credentials(append([]string{clusterCA + ".crt", "volumes.conf"}, pair(certVolumes)...)...),
		Program: append([]string{"/usr/bin/" + program, "--kubeconfig=%d/volumes.conf", "--retry-interval-max=30s",
			fmt.Sprintf("--leader-election=%v", p.elect),
			"--leader-election-namespace=kube-system"}, args...),
		Lines: append(restartLines(), confined...),
	}
}
