package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"roost/appliance/component"
	"roost/appliance/component/volume/local"
	"roost/appliance/spec"
)

// Pods have volumes on the disk of their host (package volume/local). The coordinator provisions them (localclaims.go),
// and each host executes its orders. They meet in two annotations of the host's node, so a worker needs no right to
// create PersistentVolumes, with which it could reach the disks of other hosts.

const (
	localOrdersAnnotation = "roost/volume-orders" // localOrders; the coordinator writes it
	localReportAnnotation = "roost/volumes"       // localReport; the host writes it

	localProgram = "/usr/bin/volumed"
	localUnit    = "volumed-local.service"
)

// localOrders is the desired state of a host's pool, by volume. A volume without an order is removed only if it was
// never used: a restored cluster must not delete the data that it does not know.
type localOrders map[string]localOrder

type localOrder struct {
	Size int64 `json:"size,omitempty"` // minimum in bytes
	// Create is set only until the PersistentVolume exists, so a lost volume never returns as an empty one.
	Create bool `json:"create,omitempty"`
	Delete bool `json:"delete,omitempty"`
}

// localReport is the observed state of a host's pool.
type localReport struct {
	// Boot is the node's boot ID. A report of an earlier boot remains until the host replaces it.
	Boot      string                  `json:"boot"`
	Available int64                   `json:"available"` // bytes for further volumes
	Sizes     map[string]int64        `json:"sizes,omitempty"`
	Refused   map[string]localRefusal `json:"refused,omitempty"`
}

type localRefusal struct {
	Size   int64  `json:"size"` // size of the order
	Reason string `json:"reason"`
}

// availableStep is the unit of the reported free space. It keeps each new log line from changing the node.
const availableStep = 64 << 20

func (h *Host) localPool() local.Pool { return local.Pool{Dir: filepath.Join("/", h.Root, local.Dir)} }

// limitedPool is the pool for new and larger volumes. Beside VMs it gets the pods' share of the state partition. Nova
// has promised as much to the disks of VMs, which take their space only as they fill.
func (b *reconciler) limitedPool() local.Pool {
	pool := b.localPool()
	if b.withVMs {
		pool.Limit = b.space / 5 * 2
	}
	return pool
}

// usedLocalVolumes returns the names of this host's volumes that may have data.
func (h *Host) usedLocalVolumes() map[string]bool {
	all, _ := h.localPool().List() // the step "local volumes" logs the error
	used := map[string]bool{}
	for name, v := range all {
		if v.Used {
			used[name] = true
		}
	}
	return used
}

// hasLocalDriver reports whether the release has the driver.
func (h *Host) hasLocalDriver() bool {
	_, err := os.Stat(filepath.Join("/", h.Root, localProgram))
	return err == nil
}

// runsLocalDriver reports whether the driver is needed. Existing volumes keep working after the add-on is disabled.
func (h *Host) runsLocalDriver(k *spec.Kubernetes) bool {
	all, err := h.localPool().List()
	return h.hasLocalDriver() && (!k.Disables(spec.AddonLocalVolumes) || len(all) > 0 || err != nil)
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
func (b *reconciler) localVolumeSteps() (steps []component.Step) {
	if b.localDriver {
		steps = append(steps, b.start(localUnit))
	}
	if b.hasLocalDriver() {
		steps = append(steps, component.Step{Name: "local volumes", Check: b.syncLocalVolumes})
	}
	return steps
}

// syncLocalVolumes executes this host's orders, and provisions on the coordinator. A failure, such as a webhook that
// rejects a PersistentVolume, delays only the claims.
func (b *reconciler) syncLocalVolumes(ctx context.Context) error {
	enabled := !b.spec.Disables(spec.AddonLocalVolumes)
	for range 4 { // enough to take a claim on this host from its order to its volume
		changed := false
		err := b.withClient(certKubelet, func(r *apiClient) error {
			executor := localExecutor{API: r, Node: b.node, Host: b.ID, Pool: b.limitedPool(), Enabled: enabled}
			return executor.sync(ctx)
		})
		if b.coordinates {
			err = errors.Join(err, b.withClient(certRoost, func(r *apiClient) (err error) {
				provisioner := localProvisioner{API: r, Enabled: enabled, Ceph: b.volumes, Throttle: &b.throttle,
					Now: b.Now}
				changed, err = provisioner.sync(ctx)
				return err
			}))
		}
		if err != nil && ctx.Err() == nil {
			_ = b.throttle.Check("log of local volumes", err.Error(), b.Now, func() error { // it cannot fail
				b.Log.Warn("cannot provision local volumes", "error", err)
				return nil
			})
		}
		if !changed {
			break
		}
	}
	return ctx.Err()
}

// localExecutor creates, grows and deletes the volumes of one host, as the [localProvisioner] orders.
type localExecutor struct {
	API     *apiClient // authorized to change the host's node
	Node    string     // name of the host's node
	Host    string     // ID of the host
	Pool    local.Pool
	Enabled bool // new volumes may be created
}

// sync executes the orders in this host's node, and writes the report there.
func (e *localExecutor) sync(ctx context.Context) error {
	n := localNode{}
	if err := e.API.get(ctx, nodePath(e.Node), &n); err != nil || n.host() != e.Host {
		return err
	}
	report, err := executeOrders(e.Pool, n.orders(), e.Enabled)
	if err != nil {
		return err
	}
	report.Boot = n.Status.NodeInfo.BootID
	text, err := json.Marshal(report)
	if err != nil || string(text) == n.Metadata.Annotations[localReportAnnotation] {
		return err
	}
	return e.API.mergePatch(ctx, nodePath(e.Node),
		object{"metadata": object{"uid": n.Metadata.UID, "annotations": object{localReportAnnotation: string(text)}}})
}

// executeOrders reconciles a pool with orders, which are nil until the coordinator has written any.
func executeOrders(pool local.Pool, orders localOrders, enabled bool) (localReport, error) {
	report := localReport{Sizes: map[string]int64{}, Refused: map[string]localRefusal{}}
	have, err := pool.List()
	for name, v := range have { // first, to make room
		switch order, ordered := orders[name]; {
		case order.Delete:
			err = errors.Join(err, pool.Delete(name))
		case !ordered && orders != nil && !v.Used:
			err = errors.Join(err, pool.Discard(name))
		case v.Holes > 0:
			_ = pool.Grow(name, 0) // the next pass retries, and until then the holes are not offered to others
		}
	}
	if err != nil {
		return report, err
	}
	for _, name := range slices.Sorted(maps.Keys(orders)) {
		var refusal error
		switch order := orders[name]; {
		case order.Delete || order.Size <= have[name].Size:
		case !order.Create:
			refusal = pool.Grow(name, order.Size)
		case enabled:
			refusal = pool.Create(name, order.Size)
		default:
			refusal = errors.New("its configuration has localVolumes in kubernetes.disable")
		}
		if refusal != nil && !errors.Is(refusal, fs.ErrNotExist) { // a lost volume has no size in the report
			report.Refused[name] = localRefusal{orders[name].Size, refusal.Error()}
		}
	}
	if have, err = pool.List(); err == nil && enabled {
		report.Available, err = pool.Available()
		report.Available -= report.Available % availableStep
	}
	for name, v := range have {
		report.Sizes[name] = v.Size
	}
	return report, err
}

// pinPods marks the pods that have one of this host's local volumes, and so can run on no other node.
func pinPods(ctx context.Context, r *apiClient, pods []nodePod, volumes map[string]bool) error {
	for i, p := range pods {
		for _, v := range p.Spec.Volumes {
			if v.Claim == nil || len(volumes) == 0 || !pods[i].moves() {
				continue
			}
			c := localClaim{}
			err := r.get(ctx, claimPath(p.Metadata.Namespace, v.Claim.Name), &c)
			if err := ignoreNotFound(err); err != nil {
				return err
			}
			pods[i].pinned = volumes[c.Spec.VolumeName]
		}
	}
	return nil
}

// claimPath returns the API path of a PersistentVolumeClaim.
func claimPath(namespace, name string) string {
	return "/api/v1/namespaces/" + url.PathEscape(namespace) + "/persistentvolumeclaims/" + url.PathEscape(name)
}
