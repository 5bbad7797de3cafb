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
	"roost/appliance/certificate"
	"roost/appliance/control/member"
)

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
	_, err = member.Save(c.config.Dir, key, membership)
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
