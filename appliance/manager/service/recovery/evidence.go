package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
)

const (
	askTimeout = 20 * time.Second // limits the wait for a BMC or the hub
	maxCause   = 500              // bytes of the hub's error, which the audit log may get
)

// sighting is a host's report that a member is alive.
type sighting struct {
	by string // name of the host
	at time.Time
}

// finding is what one source shows.
type finding struct {
	text    string // one sentence
	alive   bool   // the finding shows another controller alive
	unasked bool   // the source has not responded
}

// Report records the sightings of a host, and returns the controllers that it is to probe.
func (m *Manager) Report(ctx context.Context, from *api.Host, in *api.Sightings) (*api.WantedSightings, error) {
	others, err := m.config.Others(ctx)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	wanted := &api.WantedSightings{Controllers: map[string]string{}}
	if m.lostAt.IsZero() {
		return wanted, nil
	}
	now := m.config.Now()
	if len(in.Responding) > 0 {
		m.probed[from.ID] = now
	}
	for _, other := range others {
		if in.Responding[other.Host] || other.Host == from.ID {
			m.sightings[other.Host] = sighting{by: from.Name, at: now}
		}
		if other.URL != "" {
			wanted.Controllers[other.Host] = other.URL
		}
	}
	return wanted, nil
}

// investigate runs the checks of the store and asks all sources. It returns their findings, or an error if one shows
// another controller alive. A hub that has relayed the request must respond.
func (m *Manager) investigate(ctx context.Context, others []api.OtherMember, throughHub bool) ([]string, error) {
	var precheckErr error
	var hub finding
	bmcs := make([]finding, len(others))
	var group sync.WaitGroup
	group.Go(func() { precheckErr = m.config.Precheck(ctx) })
	group.Go(func() { hub = m.askHub(ctx, others) })
	for i, other := range others {
		group.Go(func() { bmcs[i] = m.askBMC(ctx, other) })
	}
	group.Wait()
	if err := ctx.Err(); err != nil { // a source that was interrupted is not unreachable
		return nil, err
	}
	if precheckErr != nil {
		return nil, api.Conflict.Errorf(cannot+"%v", precheckErr)
	}
	if err := m.checkOutage(); err != nil { // the quorum may have returned meanwhile
		return nil, err
	}
	if throughHub && hub.unasked {
		return nil, &api.Problem{
			Kind: api.Conflict, Detail: cannot + "the hub may have a link to another controller. " + hub.text,
			Hint: "try again, or connect to the controller directly with --controller",
		}
	}
	findings := append(m.askHosts(others), bmcs...)
	return conclude(append(findings, hub))
}

func conclude(findings []finding) ([]string, error) {
	var all, alive []string
	for _, f := range findings {
		all = append(all, f.text)
		if f.alive {
			alive = append(alive, f.text)
		}
	}
	if len(alive) == 0 {
		return all, nil
	}
	return nil, &api.Problem{
		Kind: api.Conflict, Detail: cannot + "another controller is alive. " + strings.Join(alive, " "),
		Hint: "repair the network between the controllers; or power the others off, and try again in a minute",
	}
}

func (m *Manager) askHosts(others []api.OtherMember) (findings []finding) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.config.Now()
	for _, other := range others {
		if s, seen := m.sightings[other.Host]; seen && now.Sub(s.at) <= reportTime {
			text := fmt.Sprintf("Host %s reports that %s is running.", s.by, other.Name)
			findings = append(findings, finding{text: text, alive: true})
		}
	}
	if len(findings) > 0 {
		return findings
	}
	count := 0
	for _, at := range m.probed {
		if now.Sub(at) <= reportTime {
			count++
		}
	}
	text := fmt.Sprintf("Hosts that have looked for the other controllers, and found none: %d.", count)
	return []finding{{text: text}}
}

func (m *Manager) askBMC(ctx context.Context, other api.OtherMember) finding {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	switch power, err := m.config.Power(ctx, other.Host); {
	case err != nil:
		return finding{text: fmt.Sprintf("The BMC of %s cannot be asked: %v.", other.Name, err), unasked: true}
	case power == "":
		return finding{text: fmt.Sprintf("Host %s has no usable BMC.", other.Name)}
	case power == api.PowerOff:
		return finding{text: fmt.Sprintf("The BMC of %s reports that it is off.", other.Name)}
	}
	return finding{text: fmt.Sprintf("The BMC of %s reports that it has power.", other.Name), alive: true}
}

// askHub asks for the link of an active controller, and for the diagnostic links of others.
func (m *Manager) askHub(ctx context.Context, others []api.OtherMember) finding {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	switch link, err := m.config.Link(ctx); {
	case err != nil:
		return finding{text: "The hub cannot be asked: " + api.Sanitize(err.Error(), maxCause) + ".", unasked: true}
	case link == nil:
		return finding{text: "The site has no hub."}
	case len(link.NoQuorum) > 0:
		name := "another controller"
		for _, other := range others {
			if slices.Contains(link.NoQuorum, other.Host) {
				name = other.Name
			}
		}
		return finding{text: "The hub has a link to " + name + ", which has no quorum either.", alive: true}
	case link.Connected:
		return finding{
			text:  "The hub has a link to an active controller; it drops a link after three missed heartbeats.",
			alive: true,
		}
	}
	return finding{text: "The hub has no link to another controller."}
}
