// Package recovery decides whether a controller without quorum may become the only one of its site, at the request of
// the holder of the site's root key. [Manager] runs on every controller, and [Agent] on every host.
//
// A controller cannot distinguish a partition from the loss of the others. So it also asks the hosts, the BMCs and the
// hub. They can only show that a controller is alive; the signer confirms that each one is off.
//
// Promises: a request is refused while any source shows another controller alive, and nothing overrides that; a signed
// request is valid for one controller, one outage, one attempt and a few minutes; no decision depends on the date.
//
// A request may arrive through the hub, which is not trusted. The hub can withhold its own evidence, as if it were
// unreachable, but no other. It can neither direct a request to another controller, nor hold one back for long.
//
// Rejected: an expiry time in the request, because the clocks of a site that was off may be wrong; a list of used
// requests, which a restored disk would lose. The challenge exists only in memory instead.
package recovery

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// Config configures a [Manager]. All fields are required, and no function may need quorum.
type Config struct {
	Host, Name string            // ID and name of this controller
	Root       *x509.Certificate // root certificate of the site
	// Others returns the other members of the store.
	Others func(context.Context) ([]api.OtherMember, error)
	// Precheck runs the checks of the store; see [store.Store.CheckNewCluster].
	Precheck func(context.Context) error
	// Power reads the power state of a host from its BMC. It is empty if the host has no usable BMC.
	Power func(ctx context.Context, host string) (api.Power, error)
	// Link asks the hub for the state of the site's link. It is nil if the site has no hub.
	Link func(context.Context) (*api.LinkState, error)
	// Begin records the recovery durably, and stops the control plane, which performs it at its next start.
	Begin   func(by store.Actor, detail string) error
	Failure string // why the last recovery has failed; may be empty
	Now     func() time.Time
}

// Manager serves the requests for a recovery, and collects the sightings of hosts.
type Manager struct {
	config Config

	mu        sync.Mutex           // guards the fields below
	lostAt    time.Time            // start of the outage; zero with quorum
	challenge string               // empty with quorum
	issued    time.Time            // creation of the challenge
	begun     bool                 // a recovery was accepted
	probed    map[string]time.Time // time of each host's last probes, by host ID
	sightings map[string]sighting  // the latest of each other member, by host ID
}

// New returns a manager that assumes quorum until [Manager.Observe] reports otherwise.
func New(config Config) *Manager { return &Manager{config: config} }

// Observe records whether the site has an active controller. Call it about once a second.
func (m *Manager) Observe(hasQuorum bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case hasQuorum:
		m.lostAt = time.Time{}
		m.challenge = ""
	case m.lostAt.IsZero():
		m.lostAt = m.config.Now()
		m.renewChallenge()
		m.probed = map[string]time.Time{}
		m.sightings = map[string]sighting{}
	}
}

// Outage returns how long the site has had no active controller, or 0.
func (m *Manager) Outage() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lostAt.IsZero() {
		return 0
	}
	return m.config.Now().Sub(m.lostAt)
}

const (
	// challengeLifetime limits how long a relay can delay a request. Its signer may power the others on again after a
	// command that has failed.
	challengeLifetime = 5 * time.Minute
	challengeRenewal  = time.Minute // age after which a challenge is no longer handed out
)

func (m *Manager) renewChallenge() {
	m.challenge = rand.Text()
	m.issued = m.config.Now()
}

// State returns this controller's view of the quorum, with the challenge for the next request.
func (m *Manager) State(ctx context.Context) (*api.QuorumState, error) {
	others, err := m.config.Others(ctx)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.challenge != "" && m.config.Now().Sub(m.issued) > challengeRenewal {
		m.renewChallenge()
	}
	return &api.QuorumState{
		Host: m.config.Host, Name: m.config.Name, HasQuorum: m.lostAt.IsZero(), Others: others,
		Challenge: m.challenge, Restarting: m.begun, Failure: m.config.Failure,
	}, nil
}

const cannot = "cannot recover the quorum: "

// Recover checks a request, and begins the recovery unless it is a dry run. An error of kind [api.Busy] means that the
// hosts have not had the time to report yet.
func (m *Manager) Recover(ctx context.Context, by store.Actor, r *api.QuorumRecovery) (*api.QuorumChecks, error) {
	if r.Host != m.config.Host {
		return nil, api.Conflict.Errorf(cannot+"the request is not for %s, which has received it", m.config.Name)
	}
	if !r.DryRun {
		if err := m.redeem(r); err != nil {
			return nil, err
		}
	}
	if err := m.checkOutage(); err != nil {
		return nil, err
	}
	others, err := m.config.Others(ctx)
	if err != nil {
		return nil, err
	}
	if !r.DryRun || len(r.PoweredOff) > 0 {
		if err := checkNames(r.PoweredOff, others); err != nil {
			return nil, err
		}
	}
	findings, err := m.investigate(ctx, others, by.Source == api.HubSource)
	if err != nil {
		return nil, err
	}
	if !r.DryRun {
		detail := fmt.Sprintf("confirmed as off: %s. %s", strings.Join(r.PoweredOff, ", "), strings.Join(findings, " "))
		if err := m.config.Begin(by, detail); err != nil {
			return nil, api.Conflict.Errorf(cannot+"%v", err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.begun = true
	}
	return &api.QuorumChecks{Findings: findings}, nil
}

// redeem verifies the signature of a request and spends its challenge. A request that is refused later is spent too:
// its confirmation may no longer be true when the reason for the refusal has gone.
func (m *Manager) redeem(r *api.QuorumRecovery) error {
	if err := trust.VerifyQuorumRecovery(r, m.config.Root); err != nil {
		return api.Invalid.Errorf(cannot + "the site's root key has not signed this request")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.challenge == "" || r.Challenge != m.challenge || m.config.Now().Sub(m.issued) > challengeLifetime {
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: cannot + "the request was used before, has expired, or predates this outage or a restart",
			Hint:   "run roost site recover-quorum again",
		}
	}
	m.renewChallenge()
	return nil
}

// checkOutage returns an error unless the quorum has been missing for long enough that every host could report.
func (m *Manager) checkOutage() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lostAt.IsZero() {
		return &api.Problem{
			Kind: api.Conflict, Detail: cannot + "the site has quorum",
			Hint: "remove a lost controller with roost host forget",
		}
	}
	if left := reportTime - m.config.Now().Sub(m.lostAt); left > 0 {
		return api.Busy.Errorf(cannot+"the hosts have another %s to look for the other controllers",
			left.Round(time.Second))
	}
	return nil
}

// checkNames returns an error unless names are exactly those of the other members.
func checkNames(names []string, others []api.OtherMember) error {
	var want []string
	for _, other := range others {
		want = append(want, other.Name)
	}
	slices.Sort(want)
	if slices.Equal(slices.Sorted(slices.Values(names)), want) {
		return nil
	}
	return api.Invalid.Errorf(cannot+"the request must name each other member once, and no other host: %s",
		strings.Join(want, ", "))
}
