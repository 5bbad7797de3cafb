package quorum

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/store"
)

// Ports of every controller.
const (
	apiPort  = "7443"
	peerPort = "7444"
)

// Config of a manager. Store, Host and Secrets are needed.
type Config struct {
	Store *store.Store
	Host  string // id of this controller

	// Secrets returns the site's secrets called [Name], which [Authority] makes
	Secrets func(ctx context.Context) (component.Secrets, error)
	// Seal encrypts the site's records for its controllers, before a witness gets a copy. Errors of kind conflict
	// say what has to be done first. nil: there can be no witness
	Seal func(ctx context.Context) error
	// Share gives the key of encrypted records to a controller that joins; nil: they never are
	Share func(ctx context.Context, host string) error
	// Listen is called when another controller wants to join, and this one's store was opened without a [store.Peer].
	// It returns at once. This controller then asks for its own place by [Manager.Join], and opens the store again with
	// that.
	Listen func()

	// Now measures how long a member has been silent, so it must not jump. nil: time.Now, whose differences are
	// monotonic
	Now func() time.Time
	Log *slog.Logger // nil: silent
}

// Manager gives hosts their places among those that keep the store.
type Manager struct {
	config Config
	mu     sync.Mutex           // one change at a time; guards the fields below
	epoch  int64                // of this controller when it filled silent
	silent map[string]time.Time // by member id: since when it does not answer
}

// New makes a manager.
func New(config Config) *Manager {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{config: config}
}

// Join gives a host that controls the site its place. source is the address it speaks from, at which the others will
// reach it. The membership is nil while the place is not ready: the host asks again.
//
// A host that runs a member names it, and gets a certificate anew. It is refused with kind gone when the others have
// removed that member: its data are to be put away.
func (m *Manager) Join(
	ctx context.Context, host string, request *api.VoteRequest, source string,
) (*api.Membership, error) {
	address, err := parseSource(source)
	if err != nil {
		return nil, api.Invalid.Errorf("cannot join the site's store: %v", err)
	}
	witness, err := m.isWitness(ctx, host, request)
	if err != nil {
		return nil, err
	}
	if schema := map[bool]int{false: 1, true: 2}[witness]; request.Schema != schema {
		return nil, api.Invalid.Errorf("cannot join the site's store: the request must have schema %d", schema)
	}
	if witness && !m.config.Store.Listens() { // there is one controller, which has no use for it
		return nil, nil
	}
	members := m.config.Store.Members(ctx)
	at := slices.IndexFunc(members, func(known store.Member) bool {
		return known.Name == host || known.Self && host == m.config.Host // a lone one may have another name
	})
	if request.Member != "" && (at < 0 || members[at].ID != request.Member) {
		return nil, api.Gone.Errorf("member %s is no longer one of the site's store", request.Member)
	}
	wish := api.Vote{
		Schema: 1, Host: host,
		URL: "https://" + net.JoinHostPort(address, apiPort), Peer: "https://" + net.JoinHostPort(address, peerPort),
		Anew: request.Member == "" && at >= 0 && host != m.config.Host,
	}
	if err := m.ask(ctx, wish); err != nil {
		return nil, err
	}
	if host != m.config.Host {
		if !m.config.Store.Listens() {
			if m.config.Listen != nil {
				m.config.Listen()
			}
			return nil, nil
		}
		if !witness { // before one is invited, more may have to be done than a request can wait for
			if err := m.admit(ctx, host); err != nil {
				return nil, err
			}
		}
	}
	return m.membership(ctx, wish, request)
}

// isWitness also counts a former witness that asks as one: it has to learn that its member is gone.
func (m *Manager) isWitness(ctx context.Context, host string, request *api.VoteRequest) (is bool, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, host)
		is = h != nil && !h.Personality.RunsControlPlane() && (keeps(tx, h) || request.Schema == 2)
		return nil
	})
	return is, err
}

// admit invites a controller, once it can read the records.
func (m *Manager) admit(ctx context.Context, host string) error {
	if m.config.Share != nil {
		if err := m.config.Share(ctx, host); err != nil {
			return err
		}
	}
	if err := m.Ensure(ctx); err != nil && !api.Busy.In(err) {
		return err
	}
	return nil
}

func parseSource(source string) (string, error) {
	if host, _, err := net.SplitHostPort(source); err == nil {
		source = host
	}
	address, err := netip.ParseAddr(source)
	if err != nil {
		return "", err
	}
	return address.Unmap().WithZone("").String(), nil
}

// ask records that a host is to have a place.
func (m *Manager) ask(ctx context.Context, wish api.Vote) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, wish.Host)
		if h == nil {
			return api.Gone.Errorf("cannot join the site's store: host %s is no longer part of this site", wish.Host)
		}
		if !keeps(tx, h) {
			return api.Denied.Errorf("cannot join the site's store: host %s is no controller", h.Name)
		}
		for _, other := range store.Votes().List(tx) {
			if other.Host != wish.Host && other.Peer == wish.Peer && store.Hosts().Get(tx, other.Host) != nil {
				return api.Conflict.Errorf("cannot join the site's store from %s: host %s joined from there; give each controller an "+
					"address of its own", strings.TrimSuffix(wish.URL, ":"+apiPort), other.Name)
			}
		}
		next := wish
		if have := store.Votes().Get(tx, wish.Host); have != nil {
			next = *have
			next.URL, next.Peer, next.Anew = wish.URL, wish.Peer, wish.Anew
		}
		next.Name = h.Name
		if next.Witness = !h.Personality.RunsControlPlane(); next.Witness {
			next.URL = ""
		}
		put(tx, next)
		return nil
	})
	return err
}

// put writes a record that has changed.
func put(tx *store.Tx, next api.Vote) {
	if have := store.Votes().Get(tx, next.Host); have == nil || *have != next {
		store.Votes().PutAs(tx, next.Host, &next)
	}
}

// keeps reports whether a host is to keep a copy of the store.
func keeps(tx *store.Tx, h *api.Host) bool {
	return h.Personality.RunsControlPlane() || h.Personality.Witnesses(store.Configs().Get(tx, h.ID))
}

// membership returns what a host needs to run its member; nil when it is not invited yet.
func (m *Manager) membership(ctx context.Context, wish api.Vote, request *api.VoteRequest) (*api.Membership, error) {
	out := &api.Membership{Schema: 1, Name: wish.Host, URL: wish.Peer, Members: map[string]string{}}
	id := request.Member
	for _, known := range m.config.Store.Members(ctx) {
		switch {
		case known.Name == wish.Host:
			if known.Self {
				id = known.ID
			}
		case known.Name == "":
			if id == "" && known.URL == wish.Peer {
				id = known.ID
			}
		case strings.HasPrefix(known.URL, "https://"): // a lone store has none
			out.Members[known.Name] = known.URL
		}
	}
	if id == "" && wish.Host != m.config.Host {
		return nil, nil
	}
	secrets, err := m.config.Secrets(ctx)
	if err != nil {
		return nil, err
	}
	out.Certificate, out.Authority, err = member(secrets, request.Request,
		func(key crypto.PublicKey) ([]*url.URL, error) { return m.config.Store.Endorse(id, key) })
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Ensure brings the members of the store in line with the hosts that are to keep it. It does nothing on a controller
// that is not active, or has no others. Errors of kind busy pass by themselves.
func (m *Manager) Ensure(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.config.Store.Listens() || !m.config.Store.Leads() {
		return nil
	}
	for ctx.Err() == nil {
		members := m.config.Store.Members(ctx)
		if err := m.measure(ctx, members); err != nil {
			return err
		}
		seats, err := m.record(ctx, members)
		if err != nil {
			return err
		}
		own := slices.ContainsFunc(seats, func(a seat) bool { return a.host == m.config.Host })
		next := step(state{members: members, seats: seats, leaves: !own})
		if next.yield != nil {
			m.config.Log.Info("this controller hands over", "to", next.yield.Name, "why", next.why)
			return m.config.Store.Handover(ctx, next.yield.ID)
		}
		if next.remove == nil && next.invite == nil && next.promote == nil {
			return m.explain(ctx, next.host, next.why)
		}
		if next.invite != nil && next.invite.witness {
			if wait, err := m.seal(ctx); err != nil || wait != "" {
				return errors.Join(err, m.explain(ctx, next.host, wait))
			}
		}
		if err := m.act(ctx, next); err != nil {
			return errors.Join(err, m.explain(ctx, next.host, err.Error()))
		}
	}
	return ctx.Err()
}

// measure notes since when members are silent. The records say that too, by the clocks of other controllers, which
// may be years off. So each controller that becomes the active one measures it anew.
func (m *Manager) measure(ctx context.Context, members []store.Member) error {
	epoch, err := m.config.Store.Epoch(ctx)
	if err != nil {
		return err
	}
	if epoch != m.epoch {
		m.epoch, m.silent = epoch, nil
	}
	before := m.silent
	m.silent = map[string]time.Time{}
	for _, known := range members {
		if known.Answers {
			continue
		}
		m.silent[known.ID] = m.config.Now()
		if since, ok := before[known.ID]; ok {
			m.silent[known.ID] = since
		}
	}
	return nil
}

// lost reports whether the member of a seat, started or not, has been silent for longer than patience.
func (m *Manager) lost(a seat, started bool, members []store.Member) bool {
	at := slices.IndexFunc(members, a.holds)
	if at < 0 || members[at].Answers || (members[at].Name != "") != started {
		return false
	}
	return m.config.Now().Sub(m.silent[members[at].ID]) > patience
}

// seal encrypts the records before a witness gets them, and returns what it waits for.
func (m *Manager) seal(ctx context.Context) (wait string, err error) {
	if m.config.Seal == nil {
		return "this controller cannot encrypt the site's records", nil
	}
	if err = m.config.Seal(ctx); api.Conflict.In(err) || api.Busy.In(err) {
		return err.Error(), nil
	}
	return "", err
}

// record writes down how the members are, and returns the seats.
func (m *Manager) record(ctx context.Context, members []store.Member) (seats []seat, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		seats = nil
		m.seatSelf(tx, members)
		all := store.Votes().List(tx)
		slices.SortFunc(all, func(a, b *api.Vote) int {
			if order := a.Since.Compare(b.Since); order != 0 {
				return order
			}
			return strings.Compare(a.Host, b.Host)
		})
		for _, v := range all {
			if h := store.Hosts().Get(tx, v.Host); h == nil || !keeps(tx, h) {
				store.Votes().Delete(tx, v.Host)
				continue
			}
			put(tx, observe(*v, members, tx.Now()))
			next := seat{host: v.Host, peer: v.Peer, anew: v.Anew, witness: v.Witness}
			next.silent, next.late = m.lost(next, true, members), m.lost(next, false, members)
			seats = append(seats, next)
		}
		return nil
	})
	return seats, err
}

// seatSelf records the place of this controller, which had its copy before there were others.
func (m *Manager) seatSelf(tx *store.Tx, members []store.Member) {
	at := slices.IndexFunc(members, func(known store.Member) bool { return known.Self })
	h := store.Hosts().Get(tx, m.config.Host)
	if at < 0 || h == nil || store.Votes().Get(tx, m.config.Host) != nil {
		return
	}
	peer := members[at].URL
	put(tx,
		api.Vote{Schema: 1, Host: h.ID, Name: h.Name, URL: strings.TrimSuffix(peer, peerPort) + apiPort, Peer: peer})
}

// observe brings a record in line with the member that it is about.
func observe(v api.Vote, members []store.Member, now time.Time) api.Vote {
	var is api.State
	silent := false
	at := slices.IndexFunc(members, seat{host: v.Host, peer: v.Peer}.holds)
	if at >= 0 {
		switch known := members[at]; {
		case known.Name == "":
			is = api.Invited
		case known.Learner:
			is, silent = api.Learner, !known.Answers
		default:
			is, silent = api.Voter, !known.Answers
		}
	}
	if v.State != is || v.Since.IsZero() || v.Since.After(now) { // a clock was wrong then
		v.State, v.Since = is, now
	}
	if !silent {
		v.Silent = time.Time{}
	} else if v.Silent.IsZero() || v.Silent.After(now) {
		v.Silent = now
	}
	return v
}

func (m *Manager) act(ctx context.Context, a action) error {
	switch {
	case a.remove != nil:
		m.config.Log.Info("a member of the store is removed", "member", a.remove.ID, "host", a.host, "why", a.why)
		if err := m.config.Store.Remove(ctx, a.remove.ID); err != nil || a.host == "" {
			return err
		}
		_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
			v := store.Votes().Get(tx, a.host)
			switch {
			case v == nil:
			case a.ask:
				store.Votes().Delete(tx, a.host)
			default:
				v.Anew = false
				put(tx, *v)
			}
			return nil
		})
		return err
	case a.invite != nil:
		m.config.Log.Info("a host is invited to keep the store", "host", a.host, "address", a.invite.peer)
		_, err := m.config.Store.Invite(ctx, a.invite.host, a.invite.peer)
		return err
	}
	for _, learner := range a.promote {
		m.config.Log.Info("a member of the store gets its vote", "host", learner.Name)
		if err := m.config.Store.Promote(ctx, learner.ID); err != nil {
			return err
		}
	}
	return nil
}

// explain records why a host's place is not as it should be; for no host, that all are well.
func (m *Manager) explain(ctx context.Context, host, why string) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		for _, v := range store.Votes().List(tx) {
			next := *v
			if next.Reason = ""; v.Host == host {
				next.Reason = why
			}
			put(tx, next)
		}
		return nil
	})
	return err
}

// Dissolve removes all members but this one, before the site is restored from a backup: the others must not go on
// as the site that it was.
func (m *Manager) Dissolve(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.config.Store.Leads() {
		return api.Conflict.Errorf("cannot take the votes of the other controllers: this one is not active")
	}
	rank := func(known store.Member) int { // who is dead leaves first, while the others have a majority without it
		switch {
		case known.Learner:
			return 0
		case !known.Answers:
			return 1
		}
		return 2
	}
	others := slices.DeleteFunc(m.config.Store.Members(ctx), func(known store.Member) bool { return known.Self })
	slices.SortStableFunc(others, func(a, b store.Member) int { return rank(a) - rank(b) })
	for _, other := range others {
		if err := m.removeSoon(ctx, other.ID); err != nil {
			return fmt.Errorf("cannot take the vote of controller %s: %w", other.Name, err)
		}
	}
	return nil
}

// removeSoon removes a member, and retries while the store is busy. etcd refuses until the other members have been
// connected for five seconds, which they are not just after a restart or a failover.
func (m *Manager) removeSoon(ctx context.Context, id string) error {
	for deadline := time.Now().Add(15 * time.Second); ; {
		err := m.config.Store.Remove(ctx, id)
		if !api.Busy.In(err) || time.Now().After(deadline) || !linux.Sleep(ctx, 250*time.Millisecond) {
			return err
		}
	}
}

// Restored forgets the places of a site that was restored from a backup. Its controllers ask for them anew.
func Restored(tx *store.Tx) {
	for _, v := range store.Votes().List(tx) {
		store.Votes().Delete(tx, v.Host)
	}
}

// Serving returns the places of the controllers that can read their copy of the store, and so serve the site's API,
// in the order in which they got it; none on a site of one controller that never had others.
func Serving(tx *store.Tx) []*api.Vote {
	all := store.Votes().List(tx)
	slices.SortStableFunc(all, func(a, b *api.Vote) int { return a.Since.Compare(b.Since) })
	return slices.DeleteFunc(all, func(v *api.Vote) bool {
		return v.Witness || v.State != api.Learner && v.State != api.Voter
	})
}
