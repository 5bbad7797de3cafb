// Package enroll enrolls machines as hosts of a site. [Manager] admits them, and [Agent] runs on the machine.
//
// A machine that is not part of a site reports its hardware and waits. An operator, or the selector of a seed,
// approves it with a personality, a disk and a release. The response is a grant, signed by package trust. The machine
// verifies it, writes the release and its identity to the disk with [Installer], and reboots as a host.
//
// A host that was approved after the backup from which its site was restored presents its certificate and its
// configuration ([Manager.Adopt]). It waits in the same way, and an approval readmits it unchanged. A host that an
// operator removed can request readmission only if the site was restored since.
//
// Promises: unauthenticated clients cannot fill the store, crowd out other machines or erase the audit log ([Limits]);
// the record of an approved machine is never transferred to another key; a machine that claims another's hardware is
// admitted only after an operator has compared fingerprints; an interrupted installation starts again; a failed one is
// retried until a new approval replaces it.
package enroll

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// Limits bound the resources that unknown machines can consume. A zero field selects the stated default.
type Limits struct {
	Waiting      int           // machines waiting for approval; 1000
	Share        int           // waiting machines per source address; 128
	Rate         float64       // enrollments per second and source address; 4
	Burst        int           // burst size for Rate; 32
	OfflineAfter time.Duration // time without a request until a machine is offline; 60 s
	Expiry       time.Duration // time without a request until its record is removed; 24 h
	Records      int           // audit records to keep of operators and managers; 10000
	// Others is the number of audit records to keep each of hosts, unknown machines and refused requests; 2000.
	Others int
}

// Depot looks up releases and their requirements; the site's depot implements it.
type Depot interface {
	// Release finds a release by manifest digest.
	Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error)
}

// Auto approves a machine automatically, as the selector of a seed does. It returns nil to leave the decision to an
// operator.
type Auto func(host *api.Host, inventory *api.Inventory) *api.Approval

// Config configures a [Manager]. Store, Authority, Depot and Registry are required.
type Config struct {
	Store     *store.Store
	Authority *trust.Authority
	Depot     Depot
	Registry  string // base URL of the registry that machines install from
	// Configure returns the initial configuration of a host that is approved in tx. If nil, all interfaces use DHCP.
	Configure func(tx *store.Tx, host string) *spec.Config
	// Connect completes and checks the network in that configuration. It may be nil.
	Connect func(tx *store.Tx, h *api.Host, c *spec.Config, own *spec.HostNetwork) error
	// Authorize checks that an actor may approve a host with another configuration than the usual one. It may be nil.
	Authorize func(tx *store.Tx, by store.Actor, h *api.Host, usual, next *spec.Config) error
	Auto      Auto // nil: operators approve
	Restore   bool // controllers start from a backup of the site
	// Removable returns an error if the quorum needs the vote of the host with the given ID. If nil, all hosts are
	// removable.
	Removable func(ctx context.Context, host string) error
	// Replaced is called when a host replaces an earlier record of the same machine. It may be nil.
	Replaced func(tx *store.Tx, former, host string)
	// Departures is nil if the site has no components, as on a seed.
	Departures Departures
	Limits     Limits
	// Now measures only elapsed time, so it must not jump. If nil, it is time.Now.
	Now func() time.Time
	Log *slog.Logger

	// ReleaseLock is held during an approval, so that the chosen release is not deleted meanwhile. It may be nil if
	// releases are never deleted.
	ReleaseLock sync.Locker
}

// Manager admits machines to the site.
type Manager struct {
	config Config

	mu       sync.Mutex           // guards the fields below
	lastSeen map[string]time.Time // time of the last request, by host ID
	polls    map[string]int       // number of open polls for the grant, by host ID
	wake     chan struct{}        // closed and replaced when a grant is created or a host is removed
	buckets  map[string]*bucket   // rate limits by source address
	retry    map[string]bool      // IDs of waiting hosts whose automatic approval failed and is retried
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.ReleaseLock == nil {
		config.ReleaseLock = &sync.Mutex{}
	}
	l := &config.Limits
	defaultTo(&l.Waiting, 1000)
	defaultTo(&l.Share, 128)
	defaultTo(&l.Rate, 4)
	defaultTo(&l.Burst, 32)
	defaultTo(&l.Expiry, 24*time.Hour)
	defaultTo(&l.OfflineAfter, time.Minute)
	defaultTo(&l.Records, 10000)
	defaultTo(&l.Others, 2000)
	return &Manager{config: config, lastSeen: map[string]time.Time{}, polls: map[string]int{},
		wake: make(chan struct{}), buckets: map[string]*bucket{}, retry: map[string]bool{}}
}

func defaultTo[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func enrollments() store.Table[api.Enrollment] { return store.TableOf[api.Enrollment]("enrolment") }
func grants() store.Table[api.Grant]           { return store.TableOf[api.Grant]("grant") }
