// Package seed is the boot server on an operator's computer.
//
// [BootServer] offers a release to machines that boot from the network. With a [Config] it also makes the first
// controller of a site: it runs a control plane that holds the site's root key and admits the one machine that the site
// file selects, and it ends when that controller answers. The root key never leaves the operator's computer.
package seed

import (
	"context"
	"crypto"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/appliance/enrol"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// Config is which site to seed, and how.
type Config struct {
	Site    *trust.SiteFile
	RootKey crypto.Signer // the site's root; used here, sent nowhere
	Dir     string        // remembers which machine was admitted, across restarts
	Depot   string        // OCI layout directory with the release
	Release images.Digest // that the first controller gets
	Address string        // HOST:PORT at which machines reach this server
	Restore string        // backup that the controller starts with; empty: the site is new
	Limits  enrol.Limits
	Now     func() time.Time
	Log     *slog.Logger
}

// OpenSeed opens the control plane that makes a site's first controller: it takes any machine's report and admits the
// one that the site file selects. Operators can look at it as at a controller.
func Open(ctx context.Context, config Config) (*control.Control, error) {
	root, err := trust.OpenAuthority([]byte(config.Site.Root), config.RootKey)
	if err != nil {
		return nil, err
	}
	address, _, err := net.SplitHostPort(config.Address)
	if err != nil {
		return nil, fmt.Errorf("cannot seed site %s: address %q is not HOST:PORT", config.Site.Name, config.Address)
	}
	site := siteRecord(config.Site)
	site.Current = config.Release
	var handover func(io.Writer, crypto.PublicKey) error
	if config.Restore != "" {
		if handover, config.Dir, err = openBackup(ctx, config, root); err != nil {
			return nil, err
		}
	}
	return control.Open(ctx, control.Config{
		Dir: config.Dir, Depot: config.Depot, Authority: root, Site: site, Registry: "https://" + config.Address,
		Addresses: []net.IP{net.ParseIP(address)}, Now: config.Now, Log: config.Log,
		Handover: handover,
		Enrol: enrol.Config{
			Limits: config.Limits, Restore: handover != nil, Auto: admits(&config.Site.First),
			Configure: func(*store.Tx, string) *spec.Config {
				first := config.Site.Config
				return &first
			},
		},
	})
}

func siteRecord(file *trust.SiteFile) api.Site {
	site := api.Site{
		Schema: 1, Name: file.Name, Root: file.Root, Controllers: []string{file.Controller},
		Operators: map[images.Digest]string{},
	}
	if fingerprint, err := trust.RootFingerprint(file.Root); err == nil {
		site.ID = fingerprint.Hex()
	}
	for _, o := range file.Operators {
		site.Operators[o.Key] = o.Name + " " + o.Role
	}
	return site
}

// admits approves the machine that the selector names. Its name is taken once, so a second machine that matches waits.
func admits(s *trust.Selector) enrol.Auto {
	return func(h *api.Host, _ *api.Inventory) *api.Approval {
		if !s.Matches(h) {
			return nil
		}
		a := &api.Approval{
			Personality: "controller", Name: "controller-0", Fingerprint: h.Fingerprint, Disk: s.Disk, Wipe: s.Wipe,
		}
		if s.Personality != "" {
			a.Personality = api.Personality(s.Personality)
		}
		if s.Name != "" {
			a.Name = s.Name
		}
		return a
	}
}
