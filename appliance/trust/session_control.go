package trust

import (
	"context"
	"crypto/hmac"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// idOf returns the ID of a session from its key in the store. The ID reveals nothing of the secret.
func idOf(name string) string { return name[:min(16, len(name))] }

// Sessions lists the sessions of the operator with a key, or of all operators if that is empty, newest first.
func (m *Manager) Sessions(ctx context.Context, owner images.Digest) (*api.List[*api.Session], error) {
	out := &api.List[*api.Session]{Items: []*api.Session{}}
	err := m.store.View(ctx, func(tx *store.Tx) error {
		out.Revision = tx.Revision()
		for _, name := range sessions().IDs(tx) {
			s := valid(tx, sessions().Get(tx, name))
			if s == nil || owner != "" && s.Key != owner {
				continue
			}
			s.ID = idOf(name)
			s.Home = ""
			out.Items = append(out.Items, s)
		}
		return nil
	})
	slices.SortStableFunc(out.Items, func(a, b *api.Session) int { return b.Begun.Compare(a.Begun) })
	return out, err
}

// RevokeSession ends the session with an ID, if it belongs to the operator with a key or that key is empty.
func (m *Manager) RevokeSession(
	ctx context.Context,
	by store.Actor,
	owner images.Digest,
	id string,
) (out *api.Session, err error) {
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		for _, name := range sessions().IDs(tx) {
			s := valid(tx, sessions().Get(tx, name))
			if idOf(name) != id || s == nil || owner != "" && s.Key != owner {
				continue
			}
			sessions().Delete(tx, name)
			tx.AuditAccess(by, "end session", "operator/"+s.Operator, s.Browser()+" at "+s.Source)
			s.ID = id
			s.Home = ""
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
		s := sessions().Get(tx, hashSecret(secret))
		if s == nil {
			return nil
		}
		sessions().Delete(tx, hashSecret(secret))
		s = valid(tx, s)
		if s != nil {
			by := store.Actor{Name: "operator/" + s.Operator, Source: s.Source}
			tx.AuditAccess(by, "sign out of console", by.Name, "")
		}
		return nil
	})
	return err
}

// ExtendSession extends the session with a secret to [api.SessionLifetime] from now.
func (m *Manager) ExtendSession(ctx context.Context, secret string) (*api.Session, error) {
	return m.changeSession(ctx, secret, "stay signed in to console", func(tx *store.Tx, s *api.Session) error {
		end := tx.Now().Add(api.SessionLifetime)
		if limit := s.MaxExpiry(); end.After(limit) {
			end = limit
		}
		if !end.After(s.Expires) {
			problem := api.Denied.Errorf("cannot stay signed in: this session has reached its maximum lifetime")
			problem.Hint = "open a new link; roost console creates one"
			return problem
		}
		s.Expires = end
		return nil
	})
}

// MoveSession moves the session with a secret to another address, if the browser also presents the second secret.
func (m *Manager) MoveSession(ctx context.Context, secret, proof, source string) (*api.Session, error) {
	const action = "go on in console from another address" // frozen: stored audit action
	return m.changeSession(ctx, secret, action, func(_ *store.Tx, s *api.Session) error {
		if s.Home == "" || !hmac.Equal([]byte(roamingProof(s, secret)), []byte(proof)) {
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
		s = valid(tx, sessions().Get(tx, hashSecret(secret)))
		if s == nil {
			return errNoSession
		}
		if err := change(tx, s); err != nil {
			return err
		}
		sessions().PutAs(tx, hashSecret(secret), s)
		by := store.Actor{Name: "operator/" + s.Operator, Source: s.Source}
		tx.AuditAccess(by, action, by.Name, "")
		return nil
	})
	return s, err
}
