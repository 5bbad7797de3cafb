package trust

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

const (
	ticketLifetime = 5 * time.Minute
	maxSessions    = 20 // per operator, including tickets; a new one evicts the oldest
	touchInterval  = time.Hour
)

// Sessions and tickets are keyed by the SHA-256 of their secret, which only the browser has. A ticket is a session
// that no browser has started yet.
//
// Browsers send cookies to every port of the controller's address, including workloads behind the Kubernetes ingress.
// A session is therefore bound to its source address, so that a stolen cookie is useless elsewhere. A phone changes
// its address, and continues with a second secret: pages store it where only pages of the same port can read it, and
// [Manager.MoveSession] checks it. It is derived from the first secret and a key in the record, so neither a cookie
// nor a copy of the store reveals it.

func sessions() store.Table[api.Session] { return store.TableOf[api.Session]("session") }
func tickets() store.Table[api.Session]  { return store.TableOf[api.Session]("ticket") }

// limitedPrefix starts the secrets of operators with limited rights. They are hashed with another function, so that
// release 0.4 finds no such session after a rollback. It would extend one beyond the end date, and send it events.
const limitedPrefix = "limited." // frozen: in cookies

// newSecret returns a URL-safe secret of 256 bits.
func newSecret() string {
	b := make([]byte, 32)
	rand.Read(b) // never fails
	return base64.RawURLEncoding.EncodeToString(b)
}

// newSecretFor returns the secret of a ticket or session of the operator with a key.
func newSecretFor(tx *store.Tx, key images.Digest) string {
	if _, rights, _ := OperatorOf(store.Sites().Get(tx, "site"), key); rights.IsLimited() {
		return limitedPrefix + newSecret()
	}
	return newSecret()
}

// hashSecret returns the key of a secret in the store.
func hashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	if strings.HasPrefix(secret, limitedPrefix) {
		sum = sha512.Sum512_256([]byte(secret))
	}
	return hex.EncodeToString(sum[:])
}

var errNoSession = api.Denied.Errorf("not signed in: this session has ended")

// IssueTicket lets a browser sign in once as the operator with a key. Only Role and Device of want are used.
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
	if role != "" && by.Role == api.RoleVMOperator {
		return nil, api.Invalid.Errorf("cannot sign in with the role %s: yours is %s; omit --role", role, by.Role)
	}
	out := &api.Ticket{Role: role, Device: want.Device}
	_, err := m.store.Update(ctx, func(tx *store.Tx) error {
		pruneSessions(tx, key)
		out.Ticket = newSecretFor(tx, key)
		out.Expires = tx.Now().Add(ticketLifetime)
		out.Name = consoleName(tx)
		tickets().PutAs(tx, hashSecret(out.Ticket), &api.Session{
			Schema: 1, Key: key, Role: role, Source: by.Source, Begun: tx.Now(), Expires: out.Expires,
			Device: want.Device,
		})
		tx.AuditAccess(by, "make a link to the console", by.Name, auditDetail(want))
		return nil
	})
	return out, err
}

// auditDetail describes the scope of a ticket or session for the audit log.
func auditDetail(want *api.Ticket) string {
	text := "with the operator's role"
	if want.Role != "" {
		text = "role " + want.Role
	}
	if want.Device {
		text += ", for a device"
	}
	return text
}

// pruneSessions removes expired sessions and tickets, and evicts enough of an operator's to allow one more.
func pruneSessions(tx *store.Tx, key images.Digest) {
	type entry struct {
		table  store.Table[api.Session]
		id     string
		device int // 1 for an enrolled device, which is evicted last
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
	for _, e := range own[:max(0, len(own)-maxSessions+1)] {
		e.table.Delete(tx, e.id)
	}
}

// endSessions removes all sessions and tickets of an operator.
func endSessions(tx *store.Tx, key images.Digest) {
	for _, table := range []store.Table[api.Session]{tickets(), sessions()} {
		for _, id := range table.IDs(tx) {
			if s := table.Get(tx, id); s != nil && s.Key == key {
				table.Delete(tx, id)
			}
		}
	}
}

// EndAllSessions ends all sessions after a restore, because the backup may contain some that were ended later.
func EndAllSessions(tx *store.Tx) {
	for _, table := range []store.Table[api.Session]{tickets(), sessions()} {
		for _, id := range table.IDs(tx) {
			table.Delete(tx, id)
		}
	}
}

// valid returns a session that has not expired, and whose operator still has access; nil otherwise.
func valid(tx *store.Tx, s *api.Session) *api.Session {
	if s == nil || !s.ValidAt(tx.Now()) {
		return nil
	}
	name, rights, ok := OperatorOf(store.Sites().Get(tx, "site"), s.Key)
	if !ok || rights.EndedAt(tx.Now()) {
		return nil
	}
	s.Operator = name
	s.Until = rights.Until
	s.Expires = s.Limit(s.Expires)
	s.Role = cmp.Or(s.Role, rights.Role)
	if api.RoleRank(rights.Role) < api.RoleRank(s.Role) {
		s.Role = rights.Role
	}
	return s
}

// Ticket returns the session that a ticket would start, without consuming the ticket.
func (m *Manager) Ticket(ctx context.Context, ticket string) (*api.Session, error) {
	s, _, err := m.session(ctx, tickets(), ticket)
	return s, err
}

// Session returns the session with a secret. Its Home is set to the second secret, for pages to store.
func (m *Manager) Session(ctx context.Context, secret string) (*api.Session, error) {
	s, now, err := m.session(ctx, sessions(), secret)
	if err != nil {
		return nil, err
	}
	if s.Home != "" {
		s.Home = roamingProof(s, secret)
	}
	if now.Sub(s.Used) >= touchInterval && m.store.IsLeader() {
		if err := m.touch(ctx, secret); err == nil {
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
		s = valid(tx, table.Get(tx, hashSecret(secret)))
		if s == nil {
			return errNoSession
		}
		s.ID = idOf(hashSecret(secret))
		return nil
	})
	return s, now, err
}

// roamingProof returns the second secret of a session.
func roamingProof(s *api.Session, secret string) string {
	sum := hmac.New(sha256.New, []byte(s.Home))
	sum.Write([]byte(secret))
	return base64.RawURLEncoding.EncodeToString(sum.Sum(nil))
}

// touch records the use of a session. It is best effort, with a short timeout.
func (m *Manager) touch(ctx context.Context, secret string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := m.store.Update(ctx, func(tx *store.Tx) error {
		if s := sessions().Get(tx, hashSecret(secret)); s != nil {
			s.Used = tx.Now()
			sessions().PutAs(tx, hashSecret(secret), s)
		}
		return nil
	})
	return err
}

// BeginSession consumes a ticket and returns the secret of a new session. Only Source and Agent of from are used. The
// session with the former secret, if any, is ended, because the browser discards it. An enrolled device stays enrolled
// if the ticket is for the same operator and role.
func (m *Manager) BeginSession(
	ctx context.Context,
	ticket, former string,
	from *api.Session,
) (text string, s *api.Session, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		s = valid(tx, tickets().Get(tx, hashSecret(ticket)))
		if s == nil {
			return errNoSession
		}
		tickets().Delete(tx, hashSecret(ticket))
		s.Source = from.Source
		s.Agent = from.Agent[:min(len(from.Agent), 200)]
		s.Home = newSecret()
		s.Begun = tx.Now()
		s.Used = tx.Now()
		s.Expires = tx.Now().Add(api.SessionLifetime)
		if s.Device {
			s.Expires = tx.Now().Add(api.DeviceLifetime)
		}
		if old := valid(tx, sessions().Get(tx, hashSecret(former))); old != nil {
			if old.Device && !s.Device && old.Key == s.Key && old.Role == s.Role && old.Expires.After(s.Expires) {
				s.Device = true
				s.Expires = old.Expires
			}
			sessions().Delete(tx, hashSecret(former))
		}
		s.Expires = s.Limit(s.Expires)
		text = newSecretFor(tx, s.Key)
		sessions().PutAs(tx, hashSecret(text), s)
		by := store.Actor{Name: "operator/" + s.Operator, Source: s.Source}
		tx.AuditAccess(by, "sign in to console", by.Name, auditDetail(&api.Ticket{Role: s.Role, Device: s.Device}))
		return nil
	})
	return text, s, err
}
