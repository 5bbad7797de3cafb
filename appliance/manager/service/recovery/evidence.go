package recovery

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
)

// askTimeout limits the wait for a BMC or the hub.
const askTimeout = 20 * time.Second

// sighting is a host's report that a member is alive.
type sighting struct {
	by string // name of the host
	at time.Time
}

// finding is what one source shows.
type finding struct {
	text  string // one sentence
	alive bool   // the finding shows another controller alive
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
// another controller alive.
func (m *Manager) investigate(ctx context.Context, others []api.OtherMember) ([]string, error) {
	var precheckErr error
	var hub finding
	bmcs := make([]finding, len(others))
	var group sync.WaitGroup
	group.Go(func() { precheckErr = m.config.Precheck(ctx) })
	group.Go(func() { hub = m.askHub(ctx) })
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
		return finding{text: fmt.Sprintf("The BMC of %s cannot be asked: %v.", other.Name, err)}
	case power == "":
		return finding{text: fmt.Sprintf("Host %s has no usable BMC.", other.Name)}
	case power == api.PowerOff:
		return finding{text: fmt.Sprintf("The BMC of %s reports that it is off.", other.Name)}
	}
	return finding{text: fmt.Sprintf("The BMC of %s reports that it has power.", other.Name), alive: true}
}

// askHub relies on the fact that only an active controller keeps a link to the hub.
func (m *Manager) askHub(ctx context.Context) finding {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	switch link, err := m.config.Link(ctx); {
	case err != nil:
		return finding{text: fmt.Sprintf("The hub cannot be asked: %v.", err)}
	case link == nil:
		return finding{text: "The site has no hub."}
	case link.Connected:
		return finding{
			text:  "The hub has a link to an active controller; it drops a link after three missed heartbeats.",
			alive: true,
		}
	}
	return finding{text: "The hub has no link to another controller."}
}
