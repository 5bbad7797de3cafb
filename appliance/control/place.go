package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/host"
	"roost/appliance/linux"
	"roost/appliance/store"
	"roost/images/durable"
)

// placeDir, below the directory of the control plane, holds what a controller knows of its place among several.
const (
	placeDir  = "peer"
	placeNext = "peer.next" // becomes placeDir once it is whole
	placeFile = "member.json"
)

const askAgain = time.Second // for a place that is not ready

// place is that of one controller among several. A site's only controller has none.
type place struct {
	Member string            `json:"member"`         // name of its store's member
	URL    string            `json:"url"`            // of its store, for the others
	Join   map[string]string `json:"join,omitempty"` // of the others, by name, when it got its place
}

// readPlace returns the place that was kept in the directory of the control plane; nil when there is none.
func readPlace(dir string) (*place, error) {
	if err := exchangePlace(dir); err != nil {
		return nil, err
	}
	b, err := os.ReadFile(filepath.Join(dir, placeDir, placeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	p := &place{}
	if err == nil {
		err = json.Unmarshal(b, p)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read this controller's place among the site's controllers: %w", err)
	}
	return p, nil
}

// keepPlace writes a place down, whole or not at all: a certificate is of no use with the key of the place before.
func keepPlace(dir string, key []byte, m *api.Membership) (*place, error) {
	next := filepath.Join(dir, placeNext)
	if err := os.RemoveAll(next); err != nil {
		return nil, fmt.Errorf("cannot keep this controller's place among the site's controllers: %w", err)
	}
	files, err := durable.Open(next, 0o600)
	if err != nil {
		return nil, err
	}
	p := &place{Member: m.Name, URL: m.URL, Join: m.Members}
	b, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return nil, err
	}
	for _, file := range []struct {
		name    string
		content []byte
	}{
		{store.PeerAuthority, []byte(m.Authority)}, {store.PeerKey, key},
		{store.PeerCertificate, []byte(m.Certificate)},
		{placeFile, append(b, '\n')},
	} {
		if err := files.Write(file.name, file.content); err != nil {
			return nil, fmt.Errorf("cannot keep this controller's place among the site's controllers: %w", err)
		}
	}
	return p, exchangePlace(dir)
}

// exchangePlace puts a place that is written whole, its last file says so, where the one before was.
func exchangePlace(dir string) error {
	here, next := filepath.Join(dir, placeDir), filepath.Join(dir, placeNext)
	if !linux.Exists(filepath.Join(next, placeFile)) {
		return nil
	}
	err := os.RemoveAll(here)
	if err == nil {
		err = durable.Move(next, here)
	}
	if err != nil {
		return fmt.Errorf("cannot keep this controller's place among the site's controllers: %w", err)
	}
	return nil
}

// memberAPI returns the URL of the API on a controller whose store has the given URL.
func memberAPI(member string) string {
	u, err := url.Parse(member)
	if err != nil {
		return ""
	}
	return "https://" + net.JoinHostPort(u.Hostname(), Port)
}

// api returns the URL of this controller's API. The site's first controller keeps the one that is given, at which hosts
// look for their site, if it has a name in it: the site's record has it, too.
func (p *place) api(first string, isFirst bool) string {
	u, err := url.Parse(first)
	if err == nil && isFirst {
		if _, err := netip.ParseAddr(u.Hostname()); err != nil {
			return first
		}
	}
	return memberAPI(p.URL)
}

func (p *place) peer(dir string) *store.Peer {
	return &store.Peer{URL: p.URL, Dir: filepath.Join(dir, placeDir), Join: p.Join}
}

// place returns this controller's place among the site's controllers; nil where it is the only one.
func (u *Unit) place(ctx context.Context, dir string) (*place, error) {
	p, err := readPlace(dir)
	alone := u.Identity.Assignment.JoinAuthority == "" && !u.witnesses()
	if err != nil || p == nil && alone || p != nil && !u.displaced(dir, p) {
		return p, err
	}
	member, _, err := store.MemberIn(dir)
	if err != nil {
		return nil, err
	}
	return u.ask(ctx, dir, member, p)
}

// moved reports whether the host has lost the address at which the others reach its store.
func (u *Unit) moved(p *place) bool {
	own, err := url.Parse(p.URL)
	return err == nil && !slices.Contains(u.machine.Addresses(), own.Hostname())
}

// displaced reports whether this controller is to ask for another place, because its host has lost the address of this
// one. Who votes alone goes on where it is: nobody else could give it a place.
func (u *Unit) displaced(dir string, p *place) bool {
	if !u.moved(p) {
		return false
	}
	member, _, err := store.MemberIn(dir)
	if err != nil {
		return false // who opens the store says why
	}
	_, others, err := store.MemberIn(dir)
	return err == nil && (member == "" || len(others) > 0)
}

// petition asks the active controller once for a place, which is nil while that is not ready. member is the id of this
// controller's member of the store; empty when the data are lost.
func (u *Unit) petition(ctx context.Context, member string) (key []byte, m *api.Membership, err error) {
	site, err := host.Connect(u.Identity, linux.ReadOnly(filepath.Join(u.root, linux.IdentityDir)))
	if err != nil {
		return nil, nil, err
	}
	defer site.Close()
	key, request, err := certificate.NewRequest()
	if err != nil {
		return nil, nil, err
	}
	wish := api.VoteRequest{Schema: 1, Request: request, Member: member}
	if u.witnesses() {
		wish.Schema = 2
	}
	m, err = site.Vote(ctx, wish)
	return key, m, err
}

// ask asks for a place until there is one. Who had a former place goes on there when the host has its address again,
// and also when no controller is active for long: the others may have no majority without this one, whom they can still
// answer.
func (u *Unit) ask(ctx context.Context, dir, member string, former *place) (*place, error) {
	if err := u.machine.Notify(true, "joins the site's other controllers"); err != nil {
		u.log.Warn("cannot tell systemd", "error", err)
	}
	role, pause := "this controller does not serve", askAgain
	if u.witnesses() { // for as long as there are not two controllers
		role, pause = "this witness does not vote", 5*askAgain
	}
	for began := time.Now(); ; {
		if u.witnesses() && !u.offersVote() && member == "" {
			u.status.tell(u.log, nil)
			return nil, os.RemoveAll(filepath.Join(dir, placeDir)) // without a place, the unit ends
		}
		key, membership, err := u.petition(ctx, member)
		if err == nil && membership != nil {
			return keepPlace(dir, key, membership)
		}
		if former != nil && (!u.moved(former) || time.Since(began) > u.settled) {
			return former, nil
		}
		switch {
		case err != nil:
			err = fmt.Errorf("%s yet: %w", role, err)
		case !u.witnesses(): // a witness is a spare beside one or three controllers, which is no fault
			err = fmt.Errorf("%s yet: the other controllers prepare its place", role)
		}
		u.status.tell(u.log, err)
		if !linux.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
}

// resettle gets a controller another place, and reports whether it did. Until then it goes on in its former one. The
// active one hands over first, for the others do not find it any more.
func (u *Unit) resettle(ctx context.Context, s *store.Store, dir string) (done bool, err error) {
	if s.Leads() {
		return false, s.Handover(ctx, "")
	}
	ctx, cancel := context.WithTimeout(ctx, 5*askAgain)
	defer cancel()
	member, _, err := store.MemberIn(dir)
	if err != nil {
		return false, err
	}
	key, membership, err := u.petition(ctx, member)
	if err != nil || membership == nil {
		return false, err
	}
	_, err = keepPlace(dir, key, membership)
	return err == nil, err
}

// rejoin puts away what is left of a store that the other controllers go on without, and asks for a place anew. While
// none of them is active they do not go on: the data may be needed for a majority, and the next start tries to open
// them again.
func (u *Unit) rejoin(ctx context.Context, dir string, cause error) error {
	if err := u.inquire(ctx, dir); err != nil && !api.Gone.In(err) {
		u.log.Warn("this controller cannot open its store, and no other one is active", "cause", cause, "error", err)
		u.status.tell(u.log, cause)
		linux.Sleep(ctx, 5*askAgain)
		return store.TryAgain(dir)
	}
	u.log.Warn("this controller joins the others anew", "cause", cause)
	if err := store.PutAway(dir, time.Now()); err != nil {
		return err
	}
	if !linux.Sleep(ctx, askAgain) { // the others may have a place ready that it cannot take
		return ctx.Err()
	}
	_, err := u.ask(ctx, dir, "", nil)
	return err
}

// errMoved ends a control plane whose host has got another address.
var errMoved = errors.New("this controller has another address")

// errGrows ends a control plane that was the only one: the next start listens for the others.
var errGrows = errors.New("another controller joins the site")

// grow gives the only controller of a site a place, so that others can join it.
func (c *Control) grow(ctx context.Context) error {
	address, err := c.address(ctx)
	if err != nil {
		return fmt.Errorf("cannot give this controller a place among several: %w", err)
	}
	key, request, err := certificate.NewRequest()
	if err != nil {
		return err
	}
	// It names itself, so that nothing is taken from it.
	wish := &api.VoteRequest{Schema: 1, Request: request, Member: c.store.Members(ctx)[0].ID}
	membership, err := c.quorum.Join(ctx, c.config.Self.ID, wish, address)
	if err == nil && membership == nil {
		err = errors.New("it gets none")
	}
	if err != nil {
		return fmt.Errorf("cannot give this controller a place among several: %w", err)
	}
	_, err = keepPlace(c.config.Dir, key, membership)
	return err
}

// address returns the address at which hosts find this controller. Where they look for a name, it is the one of this
// host's addresses that the name stands for.
func (c *Control) address(ctx context.Context) (string, error) {
	own, err := url.Parse(c.config.Registry)
	if err != nil {
		return "", err
	}
	if _, err := netip.ParseAddr(own.Hostname()); err == nil {
		return own.Hostname(), nil
	}
	found, err := net.DefaultResolver.LookupIPAddr(ctx, own.Hostname())
	if err != nil {
		return "", err
	}
	for _, a := range found {
		if slices.ContainsFunc(c.config.Addresses, a.IP.Equal) {
			return a.IP.String(), nil
		}
	}
	return "", fmt.Errorf("%s is none of this host's addresses", own.Hostname())
}
