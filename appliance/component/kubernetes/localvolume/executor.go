package localvolume

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/volume/local"
)

const (
	ordersAnnotation = "roost/volume-orders" // localOrders; the coordinator writes it
	reportAnnotation = "roost/volumes"       // localReport; the host writes it
)

// Orders is the desired state of a host's pool, by volume. A volume without an order is removed only if it was
// never used: a restored cluster must not delete the data that it does not know.
type Orders map[string]Order

// Order is the desired state of one volume.
type Order struct {
	Size int64 `json:"size,omitempty"` // minimum in bytes
	// Create is set only until the PersistentVolume exists, so a lost volume never returns as an empty one.
	Create bool `json:"create,omitempty"`
	Delete bool `json:"delete,omitempty"`
}

// poolReport is the observed state of a host's pool.
type poolReport struct {
	// Boot is the node's boot ID. A report of an earlier boot remains until the host replaces it.
	Boot      string                  `json:"boot"`
	Available int64                   `json:"available"` // bytes for further volumes
	Sizes     map[string]int64        `json:"sizes,omitempty"`
	Refused   map[string]orderRefusal `json:"refused,omitempty"`
}

type orderRefusal struct {
	Size   int64  `json:"size"` // size of the order
	Reason string `json:"reason"`
}

// availableStep is the unit of the reported free space. It keeps each new log line from changing the node.
const availableStep = 64 << 20

// Executor creates, grows and deletes the volumes of one host, as the [Provisioner] orders.
type Executor struct {
	API     *kube.Client // authorized to change the host's node
	Node    string       // name of the host's node
	Host    string       // ID of the host
	Pool    local.Pool
	Enabled bool // new volumes may be created
}

// Sync executes the orders in this host's node, and writes the report there.
func (e *Executor) Sync(ctx context.Context) error {
	n := kubeNode{}
	if err := e.API.Get(ctx, kube.NodePath(e.Node), &n); err != nil || n.host() != e.Host {
		return err
	}
	report, err := ExecuteOrders(e.Pool, n.orders(), e.Enabled)
	if err != nil {
		return err
	}
	report.Boot = n.Status.NodeInfo.BootID
	text, err := json.Marshal(report)
	if err != nil || string(text) == n.Metadata.Annotations[reportAnnotation] {
		return err
	}
	return e.API.MergePatch(ctx, kube.NodePath(e.Node),
		kube.Object{"metadata": kube.Object{"uid": n.Metadata.UID,
			"annotations": kube.Object{reportAnnotation: string(text)}}})
}

// ExecuteOrders reconciles a pool with orders, which are nil until the coordinator has written any.
func ExecuteOrders(pool local.Pool, orders Orders, enabled bool) (poolReport, error) {
	report := poolReport{Sizes: map[string]int64{}, Refused: map[string]orderRefusal{}}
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
			report.Refused[name] = orderRefusal{orders[name].Size, refusal.Error()}
		}
	}
	have, err = pool.List()
	if err == nil && enabled {
		report.Available, err = pool.Available()
		report.Available -= report.Available % availableStep
	}
	for name, v := range have {
		report.Sizes[name] = v.Size
	}
	return report, err
}
