package member

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	"roost/appliance/store"
)

// ErrAddressChanged means that the member has a new peer URL, and must reopen its store.
var ErrAddressChanged = errors.New("this controller's address has changed")

// AddressWatch updates a member's peer URL after its host has lost the address in it.
type AddressWatch struct {
	node       *Node
	store      *store.Store
	membership *Membership
	lastValid  time.Time // when the peer URL last needed no update
}

// WatchAddress returns the watch for an open store. m is nil on a site's only controller.
func (n *Node) WatchAddress(s *store.Store, m *Membership) *AddressWatch {
	return &AddressWatch{node: n, store: s, membership: m, lastValid: time.Now()}
}

// Check is called periodically. It returns [ErrAddressChanged] once a new membership is saved, and nil otherwise.
func (w *AddressWatch) Check(ctx context.Context) error {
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
	ctx, cancel := context.WithTimeout(ctx, 5*joinRetry)
	defer cancel()
	id, _, err := store.MemberIn(n.Dir)
	if err != nil {
		return false, err
	}
	key, granted, err := n.requestJoin(ctx, id)
	if err != nil || granted == nil {
		return false, err
	}
	_, err = Save(n.Dir, key, granted)
	return err == nil, err
}
