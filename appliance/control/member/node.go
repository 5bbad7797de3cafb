package member

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/linux"
	"roost/appliance/manager/host"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images/sleep"
)

const joinRetry = time.Second // pause between join requests

// Node is this host as a member of the site's cluster: a controller or a witness.
type Node struct {
	Root     string // / on a real host
	Dir      string // the control plane's directory
	Identity *trust.Identity
	Trial    func() bool // reports whether the host may still roll back to the previous release
	Report   func(error) // receives the reason why the node is out of service, or nil if there is none
	Log      *slog.Logger

	// RemovalInterval is the interval at which a member without a leader checks whether it was removed.
	RemovalInterval time.Duration
	// AddressTimeout is the time after which a lost address is not expected to return.
	AddressTimeout time.Duration
}

// NewNode returns the node of the host below root, with the default timing. The caller sets Trial and Report.
func NewNode(root string, id *trust.Identity, log *slog.Logger) *Node {
	return &Node{
		Root: root, Dir: filepath.Join(root, linux.ControlDir), Identity: id, Log: log,
		Trial: func() bool { return false }, Report: func(error) {},
		RemovalInterval: 30 * time.Second, AddressTimeout: 20 * time.Second,
	}
}

func (n *Node) machine() linux.Machine { return linux.Machine{Root: n.Root} }

func (n *Node) identityDir() linux.ReadOnly {
	return linux.ReadOnly(filepath.Join(n.Root, linux.IdentityDir))
}

// Join returns this node's membership, and requests one first if it has none or its address changed. It returns nil
// for a site's only controller, and for a host that is no longer a witness.
func (n *Node) Join(ctx context.Context) (*Membership, error) {
	m, err := Load(n.Dir)
	alone := n.Identity.Assignment.JoinAuthority == "" && !n.IsWitness()
	if err != nil || m == nil && alone || m != nil && !n.addressChanged(m) {
		return m, err
	}
	id, _, err := store.MemberIn(n.Dir)
	if err != nil {
		return nil, err
	}
	return n.awaitMembership(ctx, id, m)
}

// requestJoin sends one join request to the active controller. The membership is nil while it is not ready. id is this
// node's etcd member ID, or empty if its data is lost.
func (n *Node) requestJoin(ctx context.Context, id string) (key []byte, granted *api.Membership, err error) {
	site, err := host.Connect(n.Identity, n.identityDir())
	if err != nil {
		return nil, nil, err
	}
	defer site.Close()
	key, csr, err := certificate.NewRequest()
	if err != nil {
		return nil, nil, err
	}
	request := api.MemberRequest{Schema: 1, Request: csr, Member: id}
	if n.IsWitness() {
		request.Schema = 2
	}
	granted, err = site.JoinStore(ctx, request)
	return key, granted, err
}

// awaitMembership repeats the join request until it is granted. A member resumes its previous membership if its address
// returns. It also does so if no controller is active for AddressTimeout: the others may need its vote for quorum, and
// they can still reply to it.
func (n *Node) awaitMembership(ctx context.Context, id string, previous *Membership) (*Membership, error) {
	if err := n.machine().Notify(true, "joining the site's other controllers"); err != nil {
		n.Log.Warn("cannot notify systemd", "error", err)
	}
	state := "this controller does not serve"
	interval := joinRetry
	if n.IsWitness() { // it waits until the site has exactly two controllers
		state = "this witness does not vote"
		interval = 5 * joinRetry
	}
	for start := time.Now(); ; {
		if n.IsWitness() && !n.configuredAsWitness() && id == "" {
			n.Report(nil)
			return nil, os.RemoveAll(filepath.Join(n.Dir, peerDir)) // without a membership, the unit exits
		}
		key, granted, err := n.requestJoin(ctx, id)
		if err == nil && granted != nil {
			return Save(n.Dir, key, granted)
		}
		if previous != nil && (!n.addressLost(previous) || time.Since(start) > n.AddressTimeout) {
			return previous, nil
		}
		switch {
		case err != nil:
			err = fmt.Errorf("%s yet: %w", state, err)
		case !n.IsWitness(): // with one or three controllers a witness is a spare, which is not a fault
			err = fmt.Errorf("%s yet: waiting for the active controller to add it", state)
		}
		n.Report(err)
		if !sleep.For(ctx, interval) {
			return nil, ctx.Err()
		}
	}
}
