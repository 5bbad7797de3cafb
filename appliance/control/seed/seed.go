// Package seed is the boot server on an operator's computer.
//
// [BootServer] offers a release to machines that boot from the network. With a [Config], it also bootstraps the first
// controller of a site: it runs a control plane that holds the site's root key and approves the one machine that the
// site file selects, and it exits when that controller responds. The root key never leaves the operator's computer.
package seed

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/control"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// Config configures the seed of a site.
type Config struct {
	Site    *trust.SiteFile
	RootKey crypto.Signer // the site's root key; never transmitted
	Dir     string        // state directory, which records the approved machine across restarts
	Depot   string        // OCI layout directory with the release
	Release images.Digest // release for the first controller
	Address string        // HOST:PORT at which machines reach this server
	Restore string        // path of a backup to restore; empty for a new site
	// TakeOver lets the restored machine replace the site's controllers. Otherwise it is a drill: a copy that is
	// isolated from the running site.
	TakeOver bool
	Spare    bool // the machine is a spare, as in a backup's manifest; Site.Config must be that of the backup's host
	// Origin describes the host that the machine replaces, or is nil. A disk like its system disk is preferred.
	Origin *backup.Origin
	// OtherMachine is true if Site.First selects another machine than the one whose NICs Site.Config names.
	OtherMachine bool
	NICs         string // for such a machine, the choice of [setup.Machine.MapNICs]
	// Controllers lists further URLs at which the site may still run, such as those in the user's context.
	Controllers []string
	// CheckHub returns an error while the site's hub has its link. It may be nil, and is not called for a drill.
	CheckHub func(context.Context) error

	Limits enroll.Limits
	Now    func() time.Time
	Log    *slog.Logger
}

// Open opens the control plane that bootstraps a site's first controller. It enrolls any machine and approves the one
// that the site file selects. Operators can query it like a controller.
func Open(ctx context.Context, config Config) (*control.Seed, error) { return open(ctx, &config) }

// open is [Open], and sets config.Dir to the directory that the control plane uses.
func open(ctx context.Context, config *Config) (*control.Seed, error) {
	root, err := trust.OpenAuthority([]byte(config.Site.Root), config.RootKey)
	if err != nil {
		return nil, err
	}
	if first := config.Site.First; first.Address != "" && first.MAC == "" {
		return nil, fmt.Errorf("cannot seed site %s: its site file names no machine; add mac to the section first, "+
			"or install it from a medium with roost site install", config.Site.Name)
	}
	address, _, err := net.SplitHostPort(config.Address)
	if err != nil {
		return nil, fmt.Errorf("cannot seed site %s: address %q is not HOST:PORT", config.Site.Name, config.Address)
	}
	site := siteRecord(config.Site)
	site.Current = config.Release
	var handover func(io.Writer, crypto.PublicKey) error
	if config.Restore != "" {
		handover, config.Dir, err = openBackup(ctx, *config, root)
		if err != nil {
			return nil, err
		}
	}
	return control.OpenSeed(ctx, control.SeedConfig{
		Dir: config.Dir, Depot: config.Depot, Authority: root, Site: site, Registry: "https://" + config.Address,
		Addresses: []net.IP{net.ParseIP(address)}, Now: config.Now, Log: config.Log,
		Backup: handover,
		Enroll: enroll.Config{
			Limits: config.Limits, Restore: handover != nil, Auto: config.approve,
			Configure: func(tx *store.Tx, host string) *spec.Config {
				first, _ := config.configFor(store.Inventories().Get(tx, host)) // approve has reported the error
				return first
			},
		},
	})
}

// run runs the control plane that [open] has returned. It then deletes its server's key, with which anybody could
// impersonate the site: the root has signed the certificate, so it cannot be retired.
func (c *Config) run(ctx context.Context, plane *control.Seed, listener net.Listener) error {
	err := plane.Run(ctx, listener)
	if removeErr := os.Remove(filepath.Join(c.Dir, "tls", "server.pem")); !errors.Is(removeErr, os.ErrNotExist) {
		return errors.Join(err, removeErr)
	}
	return err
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

// autoApprove approves the machine that the selector matches. A host name can be used only once, so a second match
// keeps waiting.
func autoApprove(s *trust.Selector) enroll.Auto {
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
