package fleet

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
)

// A move to another fleet is a trial. The site stores the next membership inside the present one, and keeps its link.
// One write replaces the present membership, after the next hub has served a new connection. Until then the next fleet
// has no access, and a release that does not know moves remains in the present fleet.
//
// Rejected: switching first and returning after a failure, which would leave the site without a hub during the trial.

// Move is a move to another fleet that is on trial.
type Move struct {
	Next Record `json:"next"`
	// Began is stored, unlike the timer of other trials, so that a restored backup does not repeat an old move.
	Began time.Time `json:"began"`
}

// testedMove is a move whose hub has served the site, with the settings of that time.
type testedMove struct {
	*Move
	settings Settings
}

func (r *Record) fleetName() string { return charter.Content[api.Charter](r.Documents.Charter).Name }

// Move begins a move to another fleet, in place of any other move. It returns the present membership.
func (m *Manager) Move(ctx context.Context, by Actor, want *api.FleetMembership) (*api.FleetMembership, error) {
	if err := validate(want); err != nil {
		return nil, api.Invalid.Errorf("cannot move site: %v", err)
	}
	next := newRecord(want)
	if err := next.join(m.config.Site, want); err != nil {
		return nil, err
	}
	m.working.Lock()
	defer m.working.Unlock()
	err := m.change(ctx, by, "begin move to fleet "+next.fleetName(), func(r *Record) error {
		if err := r.checkMove(next); err != nil {
			return err
		}
		r.Move = &Move{Next: *next, Began: time.Now().UTC()}
		r.FailedMove = nil
		return nil
	})
	if err != nil {
		return nil, err
	}
	m.setMoveProblem("")
	m.moving.notify()
	return m.Membership(ctx)
}

func (r *Record) checkMove(next *Record) error {
	from, err1 := r.Open()
	to, err2 := next.Open()
	conflict := func(reason, hint string) error {
		return &api.Problem{Kind: api.Conflict, Detail: "cannot move site: " + reason, Hint: hint}
	}
	switch {
	case err1 != nil || err2 != nil:
		return errors.Join(err1, err2)
	case from.HadKey(next.Fleet) || to.HadKey(r.Fleet):
		return conflict("it is already in this fleet", "roost site join without --move-to changes its membership")
	case r.Offline || next.Offline:
		return conflict("a move needs a link, and the membership is offline",
			"run roost site leave and roost site join directly at the site")
	case r.Update.busy() || r.Configure.busy():
		return conflict("a task of the hub is in progress", "wait until roost campaign status shows its result")
	}
	return nil
}

func (m *Manager) setMoveProblem(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moveProblem = api.Sanitize(text, maxReason)
}

// awaitMove returns a move as soon as its hub has served the site, or nil when ctx ends.
func (m *Manager) awaitMove(ctx context.Context) *testedMove {
	for delay := time.Duration(0); m.moving.wait(ctx, delay); {
		delay = m.config.Timing.Poll
		r, err := m.load(ctx)
		switch {
		case err != nil:
		case r.Move == nil:
			delay = day
		case time.Since(r.Move.Began).Abs() > m.config.Timing.Deadline: // the clock may have been set back
			err = m.abandonMove(ctx, r.Move)
		default:
			tested, cause := m.testMove(ctx, r.Move)
			if cause == nil {
				return tested
			} else if ctx.Err() == nil {
				m.setMoveProblem(cause.Error())
			}
		}
		m.warn(ctx, "cannot continue the move to another fleet; retrying", err)
	}
	return nil
}

// testMove reports to the next hub, and reads its desired state. It waits for the end of other trials, because the
// settings that an undo returns to may not reach that hub.
func (m *Manager) testMove(ctx context.Context, move *Move) (*testedMove, error) {
	r, now, err := m.observe(ctx)
	if err != nil {
		return nil, err
	}
	if fields := r.Path.onTrial(now.Active).fields(); len(fields) > 0 {
		return nil, fmt.Errorf("the change of %s is still on trial", strings.Join(fields, ", "))
	}
	next := move.Next
	next.Sealing = r.Sealing
	report, err := m.reportOf(ctx, &next)
	if err != nil {
		return nil, err
	}
	text, err := encodeReport(report)
	if err != nil {
		return nil, err
	}
	config, err := m.linkConfig(&next)
	if err != nil {
		return nil, err
	}
	client := link.NewClient(config)
	defer client.Close()
	if err := client.Do(ctx, http.MethodPut, "/v1/link/report", json.RawMessage(text), nil); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, link.Timeout)
	defer cancel()
	stream, err := client.Stream(ctx, http.MethodGet, "/v1/link/desired?instance="+rand.Text(), nil)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	var desired api.Desired
	if err := json.NewDecoder(io.LimitReader(stream, maxDesired)).Decode(&desired); err != nil {
		return nil, fmt.Errorf("cannot read the hub's desired state: %w", err)
	}
	// With the entry of an earlier attempt or membership, a move would succeed although the hub has refused it.
	if desired.Versions.Admission.Compare(next.Documents.Admission.Version()) < 0 {
		return nil, errors.New("the hub has only an earlier admission of the site")
	}
	return &testedMove{move, now.Settings}, nil
}

var errMoveReplaced = errors.New("another move has replaced it")

// endMove ends a move with an audited change, unless the record no longer has that move.
func (m *Manager) endMove(ctx context.Context, move *Move, verb string, change func(*Record)) error {
	err := m.change(ctx, hub(), verb+" move to fleet "+move.Next.fleetName(), func(r *Record) error {
		if r.Move == nil || !r.Move.Began.Equal(move.Began) ||
			!charter.Same(r.Move.Next.Documents.Admission, move.Next.Documents.Admission) {
			return errMoveReplaced
		}
		change(r)
		return nil
	})
	if errors.Is(err, errMoveReplaced) || errors.Is(err, errNoMembership) {
		return nil
	}
	return err
}

func (m *Manager) abandonMove(ctx context.Context, move *Move) error {
	text := "the site has given up its move to fleet " + move.Next.fleetName()
	m.mu.Lock()
	if m.moveProblem != "" {
		text += ": " + m.moveProblem
	}
	m.mu.Unlock()
	return m.endMove(ctx, move, "undo", func(r *Record) {
		r.Move = nil
		r.FailedMove = &Undone{text, time.Now().UTC()}
	})
}

// completeMove replaces the membership. No loop may be running, or a task of the former hub could begin under the next
// membership. If the settings have changed since the test, the move stays on trial.
func (m *Manager) completeMove(ctx context.Context, tested *testedMove) error {
	m.working.Lock() // an order from a file would otherwise be recorded in the next membership
	defer m.working.Unlock()
	now, err := m.config.Paths.Show(ctx)
	if err != nil || !maps.Equal(now.Settings, tested.settings) {
		return err
	}
	return m.endMove(ctx, tested.Move, "confirm", func(r *Record) {
		next := tested.Next
		// A change since the test is a trial.
		next.Path = r.Path
		next.Linked = true
		next.Sealing = r.Sealing
		*r = next
	})
}
