package trust

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

const (
	lifeTicket   = 5 * time.Minute
	mostSessions = 20 // of one operator, tickets included; a new one ends the oldest
	usedEvery    = time.Hour
)

// Sessions and tickets are kept by the SHA-256 of their secrets, which only the browser has. A ticket is a session
// that no browser has begun yet.
//
// Browsers show their cookies to all that is served at the controller's address, on other ports too, such as workloads
// behind the ingress of Kubernetes. So a session is good only for the address from which it is used, and whoever copied
// the cookie cannot use it elsewhere. A phone changes its address, and goes on by a second secret: pages keep it where
// browsers let only pages of the same port read it, and [Manager.MoveSession] takes it. It is made of the first secret
// and a key in the record, so neither a cookie nor a copy of the store is enough to know it.

func sessions() store.Table[api.Session] { return store.PerHost[api.Session]("session") }
func tickets() store.Table[api.Session]  { return store.PerHost[api.Session]("ticket") }

// secret returns a new secret of 256 bits, which can stand in addresses, and its name in the store.
func secret() (text, name string) {
	b := make([]byte, 32)
	rand.Read(b) // never fails
	text = base64.RawURLEncoding.EncodeToString(b)
	return text, nameOf(text)
}

func nameOf(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

var errNoSession = api.Denied.Errorf("cannot go on: this session has ended")

// IssueTicket lets a browser sign in once as the operator with a key. Of want, Role and Device are read.
func (m *Manager) IssueTicket(
	ctx context.Context,
	by store.Actor,
	key images.Digest,
	want *api.Ticket,
) (*api.Ticket, error) {
	role := want.Role
	if role != "" && !slices.Contains([]string{"admin", "operator", "reader"}, role) {
		return nil, api.Invalid.Errorf("cannot sign in with the role %q: want admin, operator or reader", role)
	}
	text, name := secret()
	out := &api.Ticket{Role: role, Ticket: text, Device: want.Device}
	_, err := m.store.Update(ctx, func(tx *store.Tx) error {
		tidySessions(tx, key)
		out.Expires, out.Name = tx.Now().Add(lifeTicket), nameOfConsole(tx)
		tickets().PutAs(tx, name, &api.Session{
			Schema: 1, Key: key, Role: role, Source: by.Source, Begun: tx.Now(), Expires: out.Expires,
			Device: want.Device,
		})
		tx.AuditAccess(by, "make a link to the console", by.Name, described(want))
		return nil
	})
	return out, err
}

// described says in the audit record what a link or a session is good for.
func described(want *api.Ticket) string {
	text := "role " + cmp.Or(want.Role, "as the operator's")
	if want.Device {
		text += ", for a device"
	}
	return text
}

// tidySessions removes what has expired, and makes room for one more session of an operator.
func tidySessions(tx *store.Tx, key images.Digest) {
	type entry struct {
		table  store.Table[api.Session]
		id     string
		device int // 1: an enrolled one, which ends after the others
		begun  time.Time
	}
	var own []entry
	for _, table := range []store.Table[api.Session]{tickets(), sessions()} {
		for _, id := range table.IDs(tx) {
			s := table.Get(tx, id)
			switch {
			case s == nil:
			case !s.ValidAt(tx.Now()):
				table.Delete(tx, id)
			case s.Key == key:
				e := entry{table: table, id: id, begun: s.Begun}
				if s.Device {
					e.device = 1
				}
				own = append(own, e)
			}
		}
	}
	slices.SortFunc(own, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.device, b.device), a.begun.Compare(b.begun), cmp.Compare(a.id, b.id))
	})
	for _, e := range own[:max(0, len(own)-mostSessions+1)] {
		e.table.Delete(tx, e.id)
	}
}

// endSessions removes all sessions of an operator who leaves.
func endSessions(tx *store.Tx, key images.Digest) {
	for _, table := range []store.Table[api.Session]{tickets(), sessions()} {
		for _, id := range table.IDs(tx) {
			if s := table.Get(tx, id); s != nil && s.Key == key {
				table.Delete(tx, id)
			}
		}
	}
}

// Restored ends all sessions of a site that was restored: the backup may hold some that were ended after it.
func Restored(tx *store.Tx) {
	for _, table := range []store.Table[api.Session]{tickets(), sessions()} {
		for _, id := range table.IDs(tx) {
			table.Delete(tx, id)
		}
	}
}

// valid returns a session that has neither expired nor lost its operator; nil otherwise.
func valid(tx *store.Tx, s *api.Session) *api.Session {
	if s == nil || !s.ValidAt(tx.Now()) {
		return nil
	}
	name, role, ok := OperatorOf(store.Sites().Get(tx, "site"), s.Key)
	if !ok {
		return nil
	}
	s.Operator, s.Role = name, cmp.Or(s.Role, role)
	if rank(role) < rank(s.Role) {
		s.Role = role
	}
	return s
}

// Ticket returns the session that a ticket would begin, and leaves the ticket as it is.
func (m *Manager) Ticket(ctx context.Context, ticket string) (*api.Session, error) {
	s, _, err := m.session(ctx, tickets(), ticket)
	return s, err
}

// Session returns the session of a browser that shows its secret. Its Home is the second secret, for pages.
func (m *Manager) Session(ctx context.Context, secret string) (*api.Session, error) {
	s, now, err := m.session(ctx, sessions(), secret)
	if err != nil {
		return nil, err
	}
	if s.Home != "" {
		s.Home = home(s, secret)
	}
	if now.Sub(s.Used) >= usedEvery && m.store.Leads() {
		if err := m.use(ctx, secret); err == nil {
			s.Used = now
		}
	}
	return s, nil
}

func (m *Manager) session(
	ctx context.Context,
	table store.Table[api.Session],
	secret string,
) (s *api.Session, now time.Time, err error) {
	err = m.store.View(ctx, func(tx *store.Tx) error {
		now = tx.Now()
		if s = valid(tx, table.Get(tx, nameOf(secret))); s == nil {
			return errNoSession
		}
		s.ID = idOf(nameOf(secret))
		return nil
	})
	return s, now, err
}

// home returns what proves, beside the secret of a session, that a browser has been here before.
func home(s *api.Session, secret string) string {
	sum := hmac.New(sha256.New, []byte(s.Home))
	sum.Write([]byte(secret))
	return base64.RawURLEncoding.EncodeToString(sum.Sum(nil))
}

// use notes that somebody uses a session, which may fail: nobody waits long for it.
func (m *Manager) use(ctx context.Context, secret string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := m.store.Update(ctx, func(tx *store.Tx) error {
		if s := sessions().Get(tx, nameOf(secret)); s != nil {
			s.Used = tx.Now()
			sessions().PutAs(tx, nameOf(secret), s)
		}
		return nil
	})
	return err
}

// BeginSession takes a ticket, which is worth nothing afterwards, and returns the secret of a new session. Of from,
// Source and Agent are read. The session with the former secret, if there is one, ends, for its browser forgets it. An
// enrolled device stays enrolled with a new link for the same person and role.
func (m *Manager) BeginSession(
	ctx context.Context,
	ticket, former string,
	from *api.Session,
) (text string, s *api.Session, err error) {
	text, name := secret()
	key, _ := secret()
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		if s = valid(tx, tickets().Get(tx, nameOf(ticket))); s == nil {
			return errNoSession
		}
		tickets().Delete(tx, nameOf(ticket))
		s.Source, s.Agent, s.Home = from.Source, from.Agent[:min(len(from.Agent), 200)], key
		s.Begun, s.Used, s.Expires = tx.Now(), tx.Now(), tx.Now().Add(api.LifeSession)
		if s.Device {
			s.Expires = tx.Now().Add(api.LifeDevice)
		}
		if old := valid(tx, sessions().Get(tx, nameOf(former))); old != nil {
			if old.Device && !s.Device && old.Key == s.Key && old.Role == s.Role && old.Expires.After(s.Expires) {
				s.Device, s.Expires = true, old.Expires
			}
			sessions().Delete(tx, nameOf(former))
		}
		sessions().PutAs(tx, name, s)
		by := store.Actor{Name: "operator/" + s.Operator, Source: s.Source}
		tx.AuditAccess(by, "sign in to console", by.Name, described(&api.Ticket{Role: s.Role, Device: s.Device}))
		return nil
	})
	return text, s, err
}
