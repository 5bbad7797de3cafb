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
func (r *Reconciler) Connect(ctx context.Context) (*nova.Client, error) {
	s, err := r.CurrentSession(ctx)
	if err != nil {
		return nil, err
	}
	return &nova.Client{Session: s}, nil
}

// CurrentSession returns a session of this part's user. It reuses one while its user, endpoint and CA are unchanged.
func (r *Reconciler) CurrentSession(ctx context.Context) (*session.Session, error) {
	key := r.Keystone() + string(r.ReadKey("ca.crt"))
	if r.Generation > 0 {
		key += r.Password(r.User)
	}
	if r.User == openstack.OwnUser { // the session of admin ends with the retirement of shared credentials
		key += r.User
	}
	return r.Sessions.Get(key, func() (*session.Session, error) { return r.OpenSession(ctx, r.User, r.Project) })
}

// OpenSession returns a new session of a user in the project with a name.
func (r *Reconciler) OpenSession(ctx context.Context, user, project string) (*session.Session, error) {
	transport, err := r.transport()
	if err != nil {
		return nil, err
	}
	login := session.Login{Address: r.Endpoint(), User: user, Password: r.Password(user), Project: project}
	return session.Open(ctx, transport, login)
}

// transport returns a transport to the public addresses of the services.
func (r *Reconciler) transport() (*http.Transport, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(r.ReadKey("ca.crt")) {
		return nil, errors.New("cannot reach OpenStack: the site's CA certificate is missing")
	}
	return session.NewTransport(roots, r.Dial), nil
}
