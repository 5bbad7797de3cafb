package pxe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"roost/images"
	"roost/pxe/dhcp"
)

// Client describes a requesting machine. For DHCP it reflects the current packet. For TFTP and HTTP it reflects the
// last DHCP request or, after a server restart, only the MAC and IP address.
type Client = dhcp.Client

// Verdict is the decision on which release a machine may boot. The zero Verdict refuses.
type Verdict struct {
	Release images.Digest // the manifest digest of the release to boot
	Refuse  string        // reason for a refusal; shown to the operator, and to the machine if the protocol allows
	// with Refuse: this is not an error, the machine should boot from its disk
	FromDisk bool
}

// Assigner decides which release each machine boots. It is called concurrently and for every request, so it must
// answer from memory. A refused machine gets no DHCP reply, so its firmware falls back to its disk.
type Assigner interface {
	Assign(ctx context.Context, c Client) Verdict
}

// Roster is an optional interface of an [Assigner]. Beside a foreign DHCP server, an interface in Own mode answers only
// boot requests, the machines that have just booted from it, and those that the Roster owns.
type Roster interface {
	// Owns reports whether a machine belongs to the site. leased is the address of its latest lease from this server,
	// or zero. Like Assign, it must answer from memory.
	Owns(mac net.HardwareAddr, leased netip.Addr) bool
}

// AssignerFunc adapts a function to the Assigner interface.
type AssignerFunc func(ctx context.Context, c Client) Verdict

// Assign calls f.
func (f AssignerFunc) Assign(ctx context.Context, c Client) Verdict { return f(ctx, c) }

// AssignAll returns an Assigner that gives the same release to every machine, for example for discovery.
func AssignAll(release images.Digest) Assigner {
	return AssignerFunc(func(context.Context, Client) Verdict { return Verdict{Release: release} })
}

// Catalog provides the releases that can be served.
type Catalog interface {
	// Offer describes the release with this manifest digest. It is called for every request, so it must answer from
	// memory.
	Offer(ctx context.Context, release images.Digest) (*Offer, error)
}

// Offer is a release as the boot server sends it.
type Offer struct {
	Release      images.Digest // manifest digest
	Name         string        // recipe name
	Version      images.Version
	Architecture string // Debian's name
	RootHash     string
	Created      time.Time
	UKI          File
	Root         File // compressed with zstd, as in the depot
	Verity       File // compressed like Root
	Shim         File // the loader that carries shim; zero if the release boots without one
}

// File is a file to serve. If Open returns an *os.File, it is sent with sendfile.
type File struct {
	Digest images.Digest // digest of the content, for the ETag
	Size   int64
	Open   func() (io.ReadSeekCloser, error)
}

// TFTP file names. The UKI's name contains part of the digest, so that a proxy or a stale offer cannot mix up
// releases.
const ipxeName = "undionly.kpxe"

func (o *Offer) tftpName() string { return "roost-" + o.Release.Hex()[:12] + ".efi" }

// decide asks the Assigner about c and returns the assigned release. An error is the reason for a refusal.
func (s *Server) decide(ctx context.Context, c Client) (*Offer, error) {
	verdict := s.config.Assigner.Assign(ctx, c)
	if verdict.FromDisk {
		return nil, fromDisk{refusal(verdict.Refuse)}
	}
	if verdict.Refuse != "" {
		return nil, refusal(verdict.Refuse)
	}
	if verdict.Release == "" {
		return nil, refusal("no release is assigned to this machine")
	}
	offer, err := s.config.Catalog.Offer(ctx, verdict.Release)
	if err != nil {
		return nil, fmt.Errorf("cannot offer release %s: %w", verdict.Release, err)
	}
	if c.HasArch && c.Architecture() != offer.Architecture {
		return nil, refusal(
			fmt.Sprintf(
				"release %s %s is for %s, the machine's firmware is %s",
				offer.Name,
				offer.Version,
				offer.Architecture,
				c.Firmware(),
			),
		)
	}
	return offer, nil
}

// refusal is a deliberate decision not to serve a machine, as opposed to a server error.
type refusal string

func (r refusal) Error() string { return string(r) }

// fromDisk is the refusal of a machine that should boot from its disk.
type fromDisk struct{ refusal }

func (d fromDisk) Unwrap() error { return d.refusal }

// owns reports whether a machine is served beside a foreign DHCP server. One that has just started a release requests
// its address again as an ordinary client, and the [Roster] cannot know it before it has used that address.
func (a *service) owns(mac net.HardwareAddr, leased netip.Addr) bool {
	if a.clients.startedRecently(time.Now(), mac) {
		return true
	}
	roster, ok := a.config.Assigner.(Roster)
	return ok && roster.Owns(mac, leased)
}

// boot translates the decision for c into a DHCP boot reply.
func (a *service) boot(c Client) dhcp.Boot {
	offer, err := a.decide(a.ctx, a.clients.complete(c))
	if err != nil {
		_, disk := errors.AsType[fromDisk](err)
		return dhcp.Boot{Refused: err.Error(), FromDisk: disk}
	}
	name := offer.tftpName()
	route := routeUKI(offer)
	if offer.Shim.Open != nil {
		name = offer.shimPath()
		route = "/" + offer.shimPath()
	}
	switch c.Method {
	case dhcp.BIOS:
		if a.config.IPXE == nil {
			return dhcp.Boot{Refused: "this server has no iPXE for BIOS machines"}
		}
		return dhcp.Boot{File: ipxeName}
	case dhcp.UEFI:
		return dhcp.Boot{File: name}
	case dhcp.HTTP:
		return dhcp.Boot{File: a.base() + route}
	case dhcp.IPXEUEFI:
		return dhcp.Boot{File: a.base() + routeChain(offer)}
	case dhcp.IPXE:
		return dhcp.Boot{File: a.base() + routeScript(offer)}
	}
	return dhcp.Boot{File: a.base()}
}
