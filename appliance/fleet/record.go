package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/images"
)

// Record is the stored membership of a site, with its last tasks.
type Record struct {
	Schema int `json:"schema"` // 1
	api.FleetMembership
	Update    *Task `json:"update,omitempty"`
	Configure *Task `json:"configure,omitempty"`
	// Failed is the version of the last order that failed its trial, or else precedes the site's first admission. The
	// site accepts only newer orders.
	Failed api.DocumentVersion `json:"failed,omitzero"`
	// Linked is set while the hub sends the active controller its desired state. The trial of a release requires it.
	Linked bool `json:"linked,omitempty"`
	// Changes has the changes of all lists of people that the site has accepted.
	Changes api.KeyChanges `json:"changes,omitempty"`

	Path       Path    `json:"path,omitzero"`
	LastUndone *Undone `json:"lastUndone,omitempty"`

	Move       *Move   `json:"move,omitempty"`
	FailedMove *Undone `json:"failedMove,omitempty"`

	// BackupDue counts the joins, orders and changes of the path that the hub's newest backup does not have.
	BackupDue int64 `json:"backupDue,omitempty"`
	// BackupState identifies the state of a one-host site for which BackupDue was last raised.
	BackupState string `json:"backupState,omitempty"`

	Sealing SealingKey `json:"sealing,omitzero"`
}

// Task is a task that has begun.
type Task struct {
	api.TaskStatus
	Releases []api.ReleaseRef `json:"releases,omitempty"`
	After    string           `json:"after,omitempty"`  // ID of the site's last update before the task
	Revert   bool             `json:"revert,omitempty"` // the task has failed, and its update is still to be undone

	Order   *api.SignedDocument `json:"order,omitempty"`   // order on trial
	Before  int64               `json:"before,omitempty"`  // revision of the configuration before it
	Applied int64               `json:"applied,omitempty"` // revision that it created; 0 until then
	// Confirmed has the confirmed values of the settings that were on trial in the revision before.
	Confirmed Settings `json:"confirmed,omitempty"`

	Effect
	Ready    bool                   `json:"ready,omitempty"`    // the order's applications have succeeded
	Undoing  bool                   `json:"undoing,omitempty"`  // they have failed, so the order is rolled back
	Failures []api.FleetApplication `json:"failures,omitempty"` // those that have failed
}

func (t *Task) busy() bool { return t != nil && (t.State == api.TaskUpdating || t.Revert) }

// Actor is the cause of a change.
type Actor struct{ Name, Source, Role string }

// hub is the actor of the changes that the hub requests.
func hub() Actor { return Actor{Name: "manager/fleet", Source: api.HubSource} }

// Records is the site's store.
type Records interface {
	// Load returns a copy of the record, or nil if the site has no membership.
	Load(context.Context) (*Record, error)
	// Change atomically replaces the record by the result of change, which may be called more than once. nil means no
	// record. The site's operators follow [Record.Operators]. An action that is not empty is audited.
	Change(ctx context.Context, by Actor, action string, change func(*Record) (*Record, error)) error
	// Retired returns the fingerprints of the site's retired controller CAs.
	Retired(context.Context) ([]images.Digest, error)
}

// Open returns the verified documents of the fleet.
func (r *Record) Open() (*charter.Fleet, error) {
	f, err := charter.Open(r.Fleet, r.Documents)
	if err != nil {
		return nil, err
	}
	return f.Remember(r.Changes), nil
}

// Admission returns the site's admission, which was verified when it was stored.
func (r *Record) Admission() *api.Admission {
	return new(charter.Content[api.Admission](r.Documents.Admission))
}

// Operators returns the people of the fleet who are operators of the site. r may be nil.
func (r *Record) Operators() []api.Person {
	if r == nil || !r.Allows(api.AllowPeople) {
		return nil
	}
	f, err := r.Open()
	if err != nil {
		return nil
	}
	admission := r.Admission()
	return f.PeopleAt(admission.Site, admission.Group)
}

// Describe returns the membership in one line, for the audit log. r may be nil.
func (r *Record) Describe() string {
	if r == nil {
		return ""
	}
	v := r.Documents.Versions()
	text := fmt.Sprintf("group %s, allow %s; charter %d, people %d, order %d", r.Admission().Group,
		strings.Join(r.Allow, ","), v.Charter.Serial, v.People.Serial, v.Order.Serial)
	if r.Move != nil {
		text += fmt.Sprintf("; moving to the fleet with key %s: %s", r.Move.Next.Fleet, r.Move.Next.Describe())
	}
	return text
}

// accept verifies and takes the charter, the people and the admission in d.
func (r *Record) accept(site string, d api.FleetDocuments) error {
	f, err := r.Open()
	if err == nil {
		f, err = f.With(d)
	}
	if err != nil {
		return err
	}
	r.keepURLs(charter.Content[api.Charter](r.Documents.Charter).URLs, f.Charter.URLs)
	r.Fleet = f.Charter.Fleet
	r.Documents.Charter = f.Documents.Charter
	r.Documents.People = f.Documents.People
	r.Changes = f.Changes
	if d.Admission == nil || charter.Same(d.Admission, r.Documents.Admission) {
		return nil
	}
	admission, err := f.Admission(d.Admission, r.Documents.Admission.Version())
	if err != nil {
		return err
	}
	if admission.Site != site {
		return api.Invalid.Errorf("cannot accept admission: it is for another site, %s", admission.Name)
	}
	r.Documents.Admission = d.Admission
	return nil
}

var errNoMembership = &api.Problem{
	Kind: api.NotFound, Detail: "cannot find membership: the site is not in a fleet",
	Hint: "roost site join adds it to one",
}

func (m *Manager) load(ctx context.Context) (*Record, error) {
	r, err := m.config.Records.Load(ctx)
	if err == nil && r == nil {
		return nil, errNoMembership
	}
	return r, err
}

// change changes an existing record.
func (m *Manager) change(ctx context.Context, by Actor, action string, change func(*Record) error) error {
	defer m.report.notify()
	return m.config.Records.Change(ctx, by, action, func(r *Record) (*Record, error) {
		if r == nil {
			return nil, errNoMembership
		}
		return r, change(r)
	})
}

// Membership returns the membership with the state of the link.
func (m *Manager) Membership(ctx context.Context) (*api.FleetMembership, error) {
	r, err := m.load(ctx)
	if err != nil {
		return nil, err
	}
	if !r.Offline {
		now, err := m.config.Paths.Show(ctx)
		if err != nil {
			return nil, err
		}
		r.Trial = r.Path.observe(now.Settings, r.Linked).onTrial(now.Active).fields()
		r.Undone = r.LastUndone.recent()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r.Connected = m.session != nil
	if m.problem != nil {
		r.Problem = m.problem.Error()
	}
	r.ProblemCode = api.CodeOf(m.problem)
	r.MoveProblem = r.FailedMove.recent()
	if r.Move != nil {
		r.MovingTo = r.Move.Next.fleetName()
		r.MoveProblem = m.moveProblem
	}
	return &r.FleetMembership, nil
}

// Join creates the membership, or changes it within the same fleet. It cancels a move, which would discard the change.
func (m *Manager) Join(ctx context.Context, by Actor, want *api.FleetMembership) (*api.FleetMembership, error) {
	if err := validate(want); err != nil {
		return nil, api.Invalid.Errorf("cannot join fleet: %v", err)
	}
	var out api.FleetMembership
	err := m.config.Records.Change(ctx, by, "join fleet", func(r *Record) (*Record, error) {
		if r == nil {
			r = newRecord(want)
		}
		if f, err := r.Open(); err != nil {
			return nil, err
		} else if !f.HadKey(want.Fleet) {
			return nil, &api.Problem{
				Kind: api.Conflict, Detail: "cannot join fleet: the site is in another one",
				Hint: "move it with roost site join --move-to, or leave that with roost site leave",
			}
		}
		if want.Offline && (r.Update.busy() || r.Configure.busy()) {
			return nil, api.Conflict.Errorf("cannot take the site offline: a task of the hub is in progress")
		}
		r.Move = nil
		err := r.join(m.config.Site, want)
		out = r.FleetMembership
		return r, err
	})
	if err != nil {
		return nil, err
	}
	m.changed.notify()
	return &out, nil
}

// newRecord returns a record that pins the fleet of a valid request. [Record.join] completes it.
func newRecord(want *api.FleetMembership) *Record {
	r := &Record{Schema: 1}
	r.Fleet = want.Fleet
	r.Documents.Charter = want.Documents.Charter
	r.Failed = want.Documents.Admission.Version() // the hub may still have orders of an earlier membership
	r.Failed.Serial--
	return r
}

// Installed returns the record of a site whose controller was installed through the hub. r is that of the backup from
// which it starts, or nil. A record of the same fleet keeps its settings, and takes the newer documents.
func Installed(r *Record, site string, want *api.FleetMembership) (*Record, error) {
	if err := validate(want); err != nil {
		return nil, fmt.Errorf("cannot join fleet: %w", err)
	}
	if r != nil {
		if _, otherFleet := charter.Open(r.Fleet, want.Documents); otherFleet == nil {
			r.BackupDue++
			return r, r.accept(site, want.Documents.NewerThan(want.Documents.Versions(), r.Documents.Versions()))
		}
	}
	r = newRecord(want)
	return r, r.join(site, want)
}

// join takes the settings and the documents of a valid request.
func (r *Record) join(site string, want *api.FleetMembership) error {
	r.Allow = want.Allow
	r.HeartbeatSeconds = want.HeartbeatSeconds
	r.Rate = want.Rate
	r.Offline = want.Offline
	r.BackupDue++
	if r.Offline { // its changes have no trial
		r.Path = Path{}
		r.Linked = false
	}
	return r.accept(site, want.Documents)
}

func validate(want *api.FleetMembership) error {
	for _, permission := range want.Allow {
		if !slices.Contains(api.HubPermissions(), permission) {
			return fmt.Errorf("%.30q is not a permission; want %s", permission,
				strings.Join(api.HubPermissions(), ", "))
		}
	}
	if n := want.HeartbeatSeconds; n != 0 && (n < 10 || n > 600) {
		return errors.New("want a heartbeat interval between 10 seconds and 10 minutes")
	}
	if want.Documents.Admission == nil {
		return errors.New("the request has no admission")
	}
	_, err := want.Rate.Bytes()
	return err
}

// Leave deletes the membership and returns it. An update that has begun continues as one of the site's own.
func (m *Manager) Leave(ctx context.Context, by Actor) (out *api.FleetMembership, err error) {
	err = m.config.Records.Change(ctx, by, "leave fleet", func(r *Record) (*Record, error) {
		if r == nil {
			return nil, errNoMembership
		}
		out = &r.FleetMembership
		return nil, nil
	})
	if err == nil {
		m.changed.notify()
	}
	return out, err
}
