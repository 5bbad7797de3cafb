package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/control/member"
	"roost/appliance/server"
)

// errGrows stops the control plane of a site's only controller. It restarts with a peer port, so that others can join.
var errGrows = fmt.Errorf("another controller joins the site: %w", server.ErrRestart)

// grow gives a site's only controller a membership, so that others can join it.
func (c *Control) grow(ctx context.Context) error {
	address, err := c.address(ctx)
	if err != nil {
		return fmt.Errorf("cannot prepare this controller for a cluster: %w", err)
	}
	key, csr, err := certificate.NewRequest()
	if err != nil {
		return err
	}
	// The request names the running member, so that it is not replaced.
	join := &api.MemberRequest{Schema: 1, Request: csr, Member: c.store.Members(ctx)[0].ID}
	membership, err := c.quorum.Join(ctx, c.config.Self.ID, join, address)
	if err == nil && membership == nil {
		err = errors.New("no membership was granted")
	}
	if err != nil {
		return fmt.Errorf("cannot prepare this controller for a cluster: %w", err)
	}
	_, err = member.Save(c.config.Dir, key, membership)
	return err
}

// address returns the address at which hosts reach this controller. If they use a DNS name, it is the address of this
// host to which the name resolves.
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
