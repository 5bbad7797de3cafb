package trust

import (
	"context"
	"crypto/hmac"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// idOf returns the id of a session by its name in the store: enough of it to find it, and nothing of its secret.
func idOf(name string) string { return name[:min(16, len(name))] }

// Sessions lists the sessions of browsers, the last begun first: those of the operator with a key, or all if that is
// empty.
func (m *Manager) Sessions(ctx context.Context, of images.Digest) (*api.List[*api.Session], error) {
	out := &api.List[*api.Session]{Items: []*api.Session{}}
	err := m.store.View(ctx, func(tx *store.Tx) error {
		out.Revision = tx.Revision()
		for _, name := range sessions().IDs(tx) {
			s := valid(tx, sessions().Get(tx, name))
			if s == nil || of != "" && s.Key != of {
				continue
			}
			s.ID, s.Home = idOf(name), ""
			out.Items = append(out.Items, s)
		}
		return nil
	})
	slices.SortStableFunc(out.Items, func(a, b *api.Session) int { return b.Begun.Compare(a.Begun) })
	return out, err
}

// RevokeSession ends the session with an id, if it is one of the operator with a key, or of anybody if that is empty.
func (m *Manager) RevokeSession(
	ctx context.Context,
	by store.Actor,
	of images.Digest,
	id string,
) (out *api.Session, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		for _, name := range sessions().IDs(tx) {
			s := valid(tx, sessions().Get(tx, name))
			if idOf(name) != id || s == nil || of != "" && s.Key != of {
				continue
			}
			sessions().Delete(tx, name)
			tx.AuditAccess(by, "end session", "operator/"+s.Operator, s.Browser()+" at "+s.Source)
			s.ID, s.Home = id, ""
			out = s
			return nil
		}
		problem := api.NotFound.Errorf("cannot end session %q: there is none, or it has ended", id)
		problem.Hint = "roost session list shows those that you may end"
		return problem
	})
	return out, err
}

// EndSession ends the session with a secret, if there is one.
func (m *Manager) EndSession(ctx context.Context, secret string) error {
	_, err := m.store.Update(ctx, func(tx *store.Tx) error {
		s := sessions().Get(tx, nameOf(secret))
		if s == nil {
			return nil
		}
		sessions().Delete(tx, nameOf(secret))
		if s = valid(tx, s); s != nil {
			by := store.Actor{Name: "operator/" + s.Operator, Source: s.Source}
			tx.AuditAccess(by, "sign out of console", by.Name, "")
		}
		return nil
	})
	return err
}

// ProlongSession has the session with a secret last [api.LifeSession] from now on.
func (m *Manager) ProlongSession(ctx context.Context, secret string) (*api.Session, error) {
	return m.changeSession(ctx, secret, "stay signed in to console", func(tx *store.Tx, s *api.Session) error {
		end := tx.Now().Add(api.LifeSession)
		if longest := s.Longest(); end.After(longest) {
			end = longest
		}
		if !end.After(s.Expires) {
			problem := api.Denied.Errorf("cannot stay signed in: this session has lasted as long as one may")
			problem.Hint = "open a new link; roost console makes one"
			return problem
		}
		s.Expires = end
		return nil
	})
}

// MoveSession lets the session with a secret go on from another address, if the browser shows the second secret, too.
func (m *Manager) MoveSession(ctx context.Context, secret, proof, source string) (*api.Session, error) {
	return m.changeSession(ctx, secret,
		"go on in console from another address", func(_ *store.Tx, s *api.Session) error {
			if s.Home == "" || !hmac.Equal([]byte(home(s, secret)), []byte(proof)) {
				return errNoSession
			}
			s.Source = source
			return nil
		})
}

func (m *Manager) changeSession(
	ctx context.Context,
	secret, action string,
	change func(*store.Tx, *api.Session) error,
) (s *api.Session, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		if s = valid(tx, sessions().Get(tx, nameOf(secret))); s == nil {
			return errNoSession
		}
		if err := change(tx, s); err != nil {
			return err
		}
		sessions().PutAs(tx, nameOf(secret), s)
		by := store.Actor{Name: "operator/" + s.Operator, Source: s.Source}
		tx.AuditAccess(by, action, by.Name, "")
		return nil
	})
	return s, err
}
