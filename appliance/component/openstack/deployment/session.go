package deployment

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/session"
)

// Connect returns a client of nova.
func (b *Reconciler) Connect(ctx context.Context) (*nova.Client, error) {
	s, err := b.CurrentSession(ctx)
	if err != nil {
		return nil, err
	}
	return &nova.Client{Session: s}, nil
}

// CurrentSession returns a session of this part's user. It reuses one while its user, endpoint and CA are unchanged.
func (b *Reconciler) CurrentSession(ctx context.Context) (*session.Session, error) {
	key := b.Keystone() + string(b.ReadKey("ca.crt"))
	if b.Generation > 0 {
		key += b.Password(b.User)
	}
	if b.User == openstack.OwnUser { // the session of admin ends with the retirement of shared credentials
		key += b.User
	}
	return b.Sessions.Get(key, func() (*session.Session, error) { return b.OpenSession(ctx, b.User, b.Project) })
}

// OpenSession returns a new session of a user in the project with a name.
func (b *Reconciler) OpenSession(ctx context.Context, user, project string) (*session.Session, error) {
	transport, err := b.transport()
	if err != nil {
		return nil, err
	}
	login := session.Login{Address: b.Endpoint(), User: user, Password: b.Password(user), Project: project}
	return session.Open(ctx, transport, login)
}

// transport returns a transport to the public addresses of the services.
func (b *Reconciler) transport() (*http.Transport, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(b.ReadKey("ca.crt")) {
		return nil, errors.New("cannot reach OpenStack: the site's CA certificate is missing")
	}
	return session.NewTransport(roots, b.Dial), nil
}
