package kubernetes

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/localvolume"
	"roost/appliance/component/volume/local"
	"roost/appliance/spec"
)

const (
	localProgram = "/usr/bin/volumed"
	localUnit    = "volumed-local.service"
)

func (a *Agent) localPool() local.Pool { return local.Pool{Dir: filepath.Join("/", a.Root, local.Dir)} }

// limitedPool is the pool for new and larger volumes. Beside VMs it gets the pods' share of the state partition. Nova
// has promised as much to the disks of VMs, which take their space only as they fill.
func (r *reconciler) limitedPool() local.Pool {
	pool := r.localPool()
	if r.withVMs {
		pool.Limit = r.space / 5 * 2
	}
	return pool
}

// usedLocalVolumes returns the names of this host's volumes that may have data.
func (a *Agent) usedLocalVolumes() map[string]bool {
	all, _ := a.localPool().List() // the step "local volumes" logs the error
	used := map[string]bool{}
	for name, v := range all {
		if v.Used {
			used[name] = true
		}
	}
	return used
}

// hasLocalDriver reports whether the release has the driver.
func (a *Agent) hasLocalDriver() bool {
	_, err := os.Stat(filepath.Join("/", a.Root, localProgram))
	return err == nil
}

// runsLocalDriver reports whether the driver is needed. Existing volumes keep working after the add-on is disabled.
func (a *Agent) runsLocalDriver(k *spec.Kubernetes) bool {
	all, err := a.localPool().List()
	return a.hasLocalDriver() && (!k.Disables(spec.AddonLocalVolumes) || len(all) > 0 || err != nil)
}

// localUnits returns the unit of the driver. It mounts for the entire host, so it has no private mount namespace.
func (p plan) localUnits() []component.Unit {
	if !p.localDriver {
		return nil
	}
	return []component.Unit{{
		Name: localUnit, Description: "Volumes of pods on this host", Head: []string{"StartLimitIntervalSec=0"},
		Program: []string{localProgram, "local", "-node=" + p.node, "-host=" + p.host,
			"-socket=" + kubeletDir + "/plugins/" + local.Driver + "/csi.sock",
			"-registry=" + kubeletDir + "/plugins_registry"},
		Lines: append(restartLines(), "OOMScoreAdjust=-900", "NoNewPrivileges=yes", "RestrictSUIDSGID=yes",
			"RestrictRealtime=yes", "LockPersonality=yes", "MemoryDenyWriteExecute=yes",
			"RestrictAddressFamilies=AF_UNIX", "SystemCallArchitectures=native"),
	}}
}

// localVolumeSteps returns the steps that serve and provision local volumes.
func (r *reconciler) localVolumeSteps() (steps []component.Step) {
	if r.localDriver {
		steps = append(steps, r.start(localUnit))
	}
	if r.hasLocalDriver() {
		steps = append(steps, component.Step{Name: "local volumes", Check: r.syncLocalVolumes})
	}
	return steps
}

// syncLocalVolumes executes this host's orders, and provisions on the coordinator. A failure, such as a webhook that
// rejects a PersistentVolume, delays only the claims.
func (r *reconciler) syncLocalVolumes(ctx context.Context) error {
	enabled := !r.spec.Disables(spec.AddonLocalVolumes)
	for range 4 { // enough to take a claim on this host from its order to its volume
		changed := false
		err := r.withClient(certKubelet, func(client *kube.Client) error {
			executor := localvolume.Executor{API: client, Node: r.node, Host: r.ID, Pool: r.limitedPool(),
				Enabled: enabled}
			return executor.Sync(ctx)
		})
		if r.coordinates {
			err = errors.Join(err, r.withClient(certRoost, func(client *kube.Client) (err error) {
				provisioner := localvolume.Provisioner{API: client, Enabled: enabled, Ceph: r.volumes,
					Throttle: &r.throttle,
					Now:      r.Now}
				changed, err = provisioner.Sync(ctx)
				return err
			}))
		}
		if err != nil && ctx.Err() == nil {
			_ = r.throttle.Check("log of local volumes", err.Error(), r.Now, func() error { // it cannot fail
				r.Log.Warn("cannot provision local volumes", "error", err)
				return nil
			})
		}
		if !changed {
			break
		}
	}
	return ctx.Err()
}

// pinPods marks the pods that have one of this host's local volumes, and so can run on no other node.
func pinPods(ctx context.Context, client *kube.Client, pods []nodePod, volumes map[string]bool) error {
	for i, p := range pods {
		for _, v := range p.Spec.Volumes {
			if v.Claim == nil || len(volumes) == 0 || !pods[i].moves() {
				continue
			}
			c := localvolume.Claim{}
			err := client.Get(ctx, kube.ClaimPath(p.Metadata.Namespace, v.Claim.Name), &c)
			if err := kube.IgnoreNotFound(err); err != nil {
				return err
			}
			pods[i].pinned = volumes[c.Spec.VolumeName]
		}
	}
	return nil
}
