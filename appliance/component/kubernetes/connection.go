package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
)

// connectAs connects the site's control plane to the API, through this host's proxy.
func connectAs(user string, have component.Secrets, now time.Time) (*kube.Client, error) {
	return connectAsSubject(subject{name: user}, have, now)
}

// connectAsSubject is like connectAs, for a user with groups.
func connectAsSubject(user subject, have component.Secrets, now time.Time) (*kube.Client, error) {
	cert, err := issueToSelf(have, clusterCA, user, now)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(have[clusterCA+".crt"])
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, Certificates: []tls.Certificate{cert}}
	return kube.NewClient(loopbackURL(proxyPort), &http.Transport{TLSClientConfig: config}), nil
}

// api connects to the API through the local proxy, with one of the host's certificates.
func (r *reconciler) api(cert string) (*kube.Client, error) {
	return r.connect(loopbackURL(proxyPort), cert)
}

func (r *reconciler) connect(server, cert string) (*kube.Client, error) {
	transport, err := r.transport(cert)
	if err != nil {
		return nil, err
	}
	return kube.NewClient(server, transport), nil
}

func (r *reconciler) transport(cert string) (*http.Transport, error) {
	return kube.NewTransport(r.read(clusterCA+".crt"), r.read(cert+".crt"), r.read(cert+".key"), r.Dial)
}

// sharedClient lets consecutive steps use one connection, because a TLS handshake costs more than their requests.
type sharedClient struct {
	*kube.Client
	certificates string
}

// sharedIdleTimeout is short, so that the proxy selects a healthy API server for each pass through the steps.
const sharedIdleTimeout = time.Second

// withClient calls f with a client that has a certificate of this host. After an error, the next call reconnects.
func (r *reconciler) withClient(cert string, f func(*kube.Client) error) error {
	certificates := string(r.read(clusterCA+".crt")) + string(r.read(cert+".crt"))
	value, _ := r.clients.Load(cert)
	c, ok := value.(*sharedClient)
	if !ok || c.certificates != certificates {
		transport, err := r.transport(cert)
		if err != nil {
			return err
		}
		transport.IdleConnTimeout = sharedIdleTimeout
		c = &sharedClient{kube.NewClient(loopbackURL(proxyPort), transport), certificates}
		r.clients.Store(cert, c)
	}
	err := f(c.Client)
	if err != nil {
		r.clients.CompareAndDelete(cert, c)
		c.Close()
	}
	return err
}
