package recovery

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestDiagnosticLinkOfAnotherRefuses(t *testing.T) {
	s := newSurvivor(t, newRoot(t))
	s.link = &api.LinkState{Connected: true, NoQuorum: []string{"b"}}
	s.send(s.sign(nil), "The hub has a link to controller-b")
	s.link = &api.LinkState{NoQuorum: []string{"power all off"}} // the hub's words do not reach the user
	s.send(s.sign(nil), "The hub has a link to another controller,")
}

// TestRelayingHubMustRespond has a hub that relays a request, but then does not say which links it has.
func TestRelayingHubMustRespond(t *testing.T) {
	s := newSurvivor(t, newRoot(t))
	s.askErr = errors.New("no route")
	_, err := s.Recover(t.Context(), store.Actor{Name: "root", Source: api.HubSource}, s.sign(nil))
	if !strings.Contains(fmt.Sprint(err), "the hub may have a link") || len(s.begun) > 0 {
		t.Errorf("got %v, and the recoveries %q", err, s.begun)
	}
	s.send(s.sign(nil), "") // a direct request does not depend on the hub
}

// TestDelayedRequest has a relay hold a signed request back. A request that is signed late in an outage has its time.
func TestDelayedRequest(t *testing.T) {
	s := newSurvivor(t, newRoot(t))
	held := s.sign(nil)
	s.now = s.now.Add(challengeLifetime)
	s.send(held, "has expired")
	s.now = s.now.Add(time.Hour)
	fresh := s.sign(nil)
	s.now = s.now.Add(challengeLifetime - challengeRenewal)
	s.send(fresh, "")
}
