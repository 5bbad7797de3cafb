// Package enrol makes machines hosts of a site: [Manager] admits them, [Agent] runs on the machine.
//
// A machine that is not part of a site reports its hardware and waits. An operator, or the selector of a seed, approves
// it with a personality, a disk and a release. The answer is a grant, signed by package trust; the machine verifies it,
// has [Installer] write the release and its identity to the disk, and reboots as a host.
//
// A host that was admitted after the backup from which its site was restored shows its certificate and its
// configuration ([Manager.Adopt]). It waits in the same way, and an approval takes it back as it is. One that an
// operator removed can ask only if the site was restored since.
//
// Promises: strangers cannot fill the store, take all places or erase the audit record ([Limits]); the record of an
// approved machine never goes over to another key; a machine that claims the hardware of another one is admitted only
// after a person has compared fingerprints; an installation that was interrupted begins anew.
package enrol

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

// Limits bound what unknown machines can cost a site. The zero value of a field means its default.
type Limits struct {
	Waiting      int           // machines that wait for approval; 1000
	Share        int           // of these, from one source address; 128
	Rate         float64       // enrolments per second and source address; 4
	Burst        int           // of these at once; 32
	OfflineAfter time.Duration // without a request of the machine; 60 s
	Expiry       time.Duration // without a request of the machine, until its record is removed; 24 h
	Records      int           // audit lines of operators and managers to keep; 10000
	// audit lines to keep of hosts, as many of unknown machines, and of refused requests; 2000
	Others int
}

// Depot says what a release needs; the depot of the site implements it.
type Depot interface {
	// Release finds a release by manifest digest.
	Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error)
}

// Auto approves a machine without a person, as the selector of a seed does. It returns nil to leave that to an
// operator.
type Auto func(host *api.Host, inventory *api.Inventory) *api.Approval

// Config of a manager. Store, Authority, Depot and Registry are needed.
type Config struct {
	Store     *store.Store
	Authority *trust.Authority
	Depot     Depot
	Registry  string // base URL of the registry that machines install from
	// first configuration of a host, by its id, that is approved in tx; nil: DHCP everywhere
	Configure func(tx *store.Tx, host string) *spec.Config
	Auto      Auto // nil: operators approve
	Restore   bool // controllers begin with a backup of the site
	// Removable returns why the site cannot do without the vote of a controller, given the id of its host. Hosts that
	// have no vote are removable. Nil: all are.
	Removable func(ctx context.Context, host string) error
	Limits    Limits
	// measures elapsed time only, so it must not jump; nil: time.Now
	Now func() time.Time
	Log *slog.Logger

	// Choosing is held during an approval, so that the chosen release is not deleted meanwhile. Nil: none ever is.
	Choosing sync.Locker
}

// Manager admits machines to the site.
type Manager struct {
	config Config

	mu     sync.Mutex           // guards the fields below
	heard  map[string]time.Time // host id: when last heard of, by Now
	polls  map[string]int       // host id: requests that wait for its grant right now
	wake   chan struct{}        // closed and replaced when a grant was made or a host forgotten
	source map[string]*bucket   // by source address
	again  map[string]bool      // host id: its automatic approval failed, and is tried again while it waits
}

// New makes a manager.
func New(config Config) *Manager {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.Choosing == nil {
		config.Choosing = &sync.Mutex{}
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
	return &Manager{config: config, heard: map[string]time.Time{}, polls: map[string]int{},
		wake: make(chan struct{}), source: map[string]*bucket{}, again: map[string]bool{}}
}

func defaultTo[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func enrolments() store.Table[api.Enrolment] { return store.PerHost[api.Enrolment]("enrolment") }
func grants() store.Table[api.Grant]         { return store.PerHost[api.Grant]("grant") }
