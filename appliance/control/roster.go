package control

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
	"roost/pxe"
)

// roster decides from memory which machine may boot what. It follows the store.
type roster struct {
	store *store.Store
	log   *slog.Logger

	mu      sync.Mutex // guards the fields below
	known   bool
	current images.Digest
	barred  map[string]string     // MAC address: why its machine gets nothing
	fixed   map[string]netip.Addr // MAC address: the address that its host is configured with
}

// Assign decides for a machine that boots from the network: the site's current release while it is unknown or on its
// way to be installed. A host in service gets nothing, so that a lost disk never leads to a silent new installation.
func (r *roster) Assign(_ context.Context, c pxe.Client) pxe.Verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch why, barred := r.barred[strings.ToLower(c.MAC.String())]; {
	case !r.known:
		return pxe.Verdict{Refuse: "the site's records are not read yet"}
	case barred:
		return pxe.Verdict{Refuse: why, FromDisk: true}
	case r.current == "":
		return pxe.Verdict{Refuse: "the site has no release for new machines yet"}
	}
	return pxe.Verdict{Release: r.current}
}

// Ensure reads the records anew.
func (r *roster) Ensure(ctx context.Context) error {
	return r.store.View(ctx, func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		barred, fixed := bar(store.Hosts().Scan(tx)), fixedAddresses(store.Configs().List(tx))
		r.mu.Lock()
		defer r.mu.Unlock()
		r.known, r.barred, r.fixed, r.current = true, barred, fixed, ""
		if site != nil {
			r.current = site.Current
		}
		return nil
	})
}

// Fixed returns the IPv4 addresses that hosts are configured with, by MAC address: they are not handed out to others.
// The caller does not change it.
func (r *roster) Fixed() map[string]netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fixed
}

func fixedAddresses(configs []*spec.Config) map[string]netip.Addr {
	out, taken := map[string]netip.Addr{}, map[netip.Addr]bool{}
	for _, c := range configs {
		for _, i := range c.Interfaces {
			for _, text := range i.Addresses {
				prefix, err := netip.ParsePrefix(text)
				if mac := strings.ToLower(i.MAC); err == nil && prefix.Addr().Is4() && !taken[prefix.Addr()] &&
					!out[mac].IsValid() {
					out[mac], taken[prefix.Addr()] = prefix.Addr(), true
				}
			}
		}
	}
	return out
}

// bar lists the machines that must not boot from the network.
func bar(hosts []*api.Host) map[string]string {
	out := map[string]string{}
	for _, h := range hosts {
		if h.Phase != api.InService && h.Phase != api.Installed {
			continue
		}
		why := "host " + h.Name + " is installed and starts from its disk"
		if h.Phase == api.InService {
			why = "host " + h.Name + " is in service and starts from its disk; to install it anew, forget it first"
		}
		for _, mac := range h.MACs {
			out[mac] = why
		}
	}
	return out
}

// Offer describes a release as the boot server sends it: straight from the files of the depot.
func (s *Depot) Offer(ctx context.Context, digest images.Digest) (*pxe.Offer, error) {
	r, err := s.get(ctx, digest)
	if err != nil {
		return nil, err
	}
	d := r.Document
	out := &pxe.Offer{
		Release: digest, Name: d.Name, Version: d.Version, Architecture: d.Architecture, RootHash: d.RootHash,
		Created: d.Created,
	}
	for kind, file := range map[images.Kind]*pxe.File{
		images.KindUKI: &out.UKI, images.KindRoot: &out.Root, images.KindVerity: &out.Verity,
	} {
		part, ok := r.Manifest.Parts[kind]
		if !ok {
			return nil, fmt.Errorf("cannot offer release %s: it has no %s", digest, kind)
		}
		path := filepath.Join(s.dir, "blobs", "sha256", part.Digest.Hex())
		*file = pxe.File{
			Digest: part.Digest, Size: part.Size, Open: func() (io.ReadSeekCloser, error) { return os.Open(path) },
		}
	}
	return out, nil
}
