package member

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// ErrAddressChanged means that the member has a new peer URL, and must reopen its store.
var ErrAddressChanged = errors.New("this controller's address has changed")

// AddressWatch updates a member's peer URL after its host has lost the address in it, or has another management
// address.
type AddressWatch struct {
	node       *Node
	store      *store.Store
	membership *Membership
	lastValid  time.Time // time when the peer URL last needed no update
	lastLocal  time.Time // time when the timers of the store last suited its voters
}

// WatchAddress returns the watch for an open store. m is nil on a site's only controller.
func (n *Node) WatchAddress(s *store.Store, m *Membership) *AddressWatch {
	return &AddressWatch{node: n, store: s, membership: m, lastValid: time.Now(), lastLocal: time.Now()}
}

// Check is called periodically. It returns [ErrAddressChanged] once a new membership is saved, [ErrRemoteVoter] if the
// address of another voter needs that, and nil otherwise.
func (w *AddressWatch) Check(ctx context.Context) error {
	if w.needsWANTimers() {
		return ErrRemoteVoter
	}
	if address, found := w.node.committed().RoleAddress(spec.RoleManagement); found && w.membership != nil {
		return w.follow(ctx, address)
	}
	if w.membership == nil || !w.node.addressChanged(w.membership) {
		w.lastValid = time.Now()
	} else if time.Since(w.lastValid) > w.node.AddressTimeout {
		done, err := w.node.updatePeerURL(ctx, w.store)
		if done {
			return ErrAddressChanged
		}
		w.node.Log.Warn("this member has lost its address and has no new peer URL yet", "error", err)
	}
	return nil
}

// follow requests a peer URL at the management address. The site grants it after the trial of that address, and to one
// member at a time.
func (w *AddressWatch) follow(ctx context.Context, address netip.Addr) error {
	if own, err := url.Parse(w.membership.URL); err != nil || own.Hostname() == address.String() {
		return nil
	}
	done, err := w.move(ctx)
	if done {
		return ErrAddressChanged
	}
	if err != nil {
		w.node.Log.Warn("cannot move this member to its management address yet", "address", address, "error", err)
	}
	return nil
}

// move saves a new peer URL if the site grants one. The member keeps its key.
func (w *AddressWatch) move(ctx context.Context) (done bool, err error) {
	if w.store.IsLeader() && w.node.addressLost(w.membership) {
		return false, w.store.Handover(ctx, "")
	}
	_, granted, err := w.node.requestRenewal(ctx)
	if err != nil || granted == nil || granted.URL == w.membership.URL {
		return false, err
	}
	moved := *w.membership
	moved.URL = granted.URL
	err = moved.write(filepath.Join(w.node.Dir, peerDir))
	return err == nil, err
}

// SoleURL returns the API URL of a site's only controller. If it was installed with a static address in its URL, that
// follows the configuration.
func (n *Node) SoleURL() string {
	a := n.Identity.Assignment
	c := n.committed()
	u, err := url.Parse(a.Controllers[0])
	if err != nil || c == nil || !a.Config.Has(u.Hostname()) {
		return a.Controllers[0]
	}
	address, found := c.RoleAddress(spec.RoleManagement)
	if own := c.UniqueAddresses(); !found && !c.Has(u.Hostname()) && len(own) > 0 {
		// It has moved, and has no subnets now.
		address = own[0]
		found = true
	}
	if !found {
		return a.Controllers[0]
	}
	return "https://" + net.JoinHostPort(address.String(), cmp.Or(u.Port(), strconv.Itoa(api.Port)))
}

// addressLost reports whether the host no longer has the address in its peer URL.
func (n *Node) addressLost(m *Membership) bool {
	own, err := url.Parse(m.URL)
	return err == nil && !slices.Contains(n.machine().Addresses(), own.Hostname())
}

// addressChanged reports whether this node must request a new peer URL. The only voter keeps its old one, because no
// other member could grant the request.
func (n *Node) addressChanged(m *Membership) bool {
	if !n.addressLost(m) {
		return false
	}
	id, _, err := store.MemberIn(n.Dir)
	if err != nil {
		return false // opening the store reports the error
	}
	_, others, err := store.MemberIn(n.Dir)
	return err == nil && (id == "" || len(others) > 0)
}

// updatePeerURL requests a membership at the host's new address, and reports whether it got one. Until then the old
// one stays in use. The active controller hands over first, because the others can no longer reach it.
func (n *Node) updatePeerURL(ctx context.Context, s *store.Store) (done bool, err error) {
	if s.IsLeader() {
		return false, s.Handover(ctx, "")
	}
	key, granted, err := n.requestRenewal(ctx)
	if err != nil || granted == nil {
		return false, err
	}
	_, err = Save(n.Dir, key, granted)
	return err == nil, err
}

// requestRenewal sends one join request for the running member.
func (n *Node) requestRenewal(ctx context.Context) (key []byte, granted *api.Membership, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*joinRetry)
	defer cancel()
	id, _, err := store.MemberIn(n.Dir)
	if err != nil {
		return nil, nil, err
	}
	return n.requestJoin(ctx, id)
}
