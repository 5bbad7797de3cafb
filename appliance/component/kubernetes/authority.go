package kubernetes

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/component/kubernetes/metrics"
	"roost/appliance/spec"
)

// The CAs of a cluster. They are separate so that each certificate has only one use: clients of the API server, for
// example, do not trust a kubelet's serving certificate.
const (
	clusterCA = access.KubernetesCA // clients of the API server, and the API server
	proxyCA   = "proxy-ca"          // the API server and aggregated API servers
	nodeCA    = "node-ca"           // kubelet serving certificates
	storeCA   = "store-ca"          // the site's store and its clients in the control plane
)

// Secrets that all controllers share.
const (
	accountKey    = "accounts.key"   // signs service account tokens
	encryptionKey = "encryption.key" // 32 bytes; encrypts Secrets at rest

	encryptionFile = "encryption.json" // EncryptionConfiguration with that key
)

// Authority issues the certificates and keys of the site's cluster.
type Authority struct{}

// Name returns the name of the component.
func (Authority) Name() string { return name }

// EnsureSecrets generates the CAs and the shared secrets of the cluster.
func (Authority) EnsureSecrets(have component.Secrets, site *api.Site, now time.Time) (added bool, err error) {
	if have[clusterCA+".key"] == nil { // a new cluster
		have[securityMarker] = []byte(spec.Baseline)
		have[protectionMarker] = []byte("true")
	}
	for _, ca := range []string{clusterCA, proxyCA, nodeCA, storeCA} {
		if have[ca+".crt"] != nil && have[ca+".key"] != nil {
			continue
		}
		added = true
		have[ca+".crt"], have[ca+".key"], err = newAuthority("Kubernetes "+ca, site.Name, now)
		if err != nil {
			return false, err
		}
	}
	if have[accountKey] == nil {
		added = true
		have[accountKey], err = newKey()
		if err != nil {
			return false, err
		}
	}
	if have[encryptionKey] == nil {
		added = true
		have[encryptionKey] = make([]byte, 32)
		rand.Read(have[encryptionKey]) // never fails
	}
	return added, nil
}

// profile is a kind of certificate that hosts or operators may request.
type profile struct {
	ca      string
	control bool // only controllers may have it
	subject func(component.Requester) (subject, error)
}

func client(name, group string) func(component.Requester) (subject, error) {
	return func(component.Requester) (subject, error) { return subject{name: name, group: group}, nil }
}

// Certificate names, which are also their file names.
const (
	certServer     = "apiserver"
	certKubelet    = "kubelet"
	certNode       = "node"
	certProxy      = "kube-proxy"
	certController = "controller-manager"
	certScheduler  = "scheduler"
	certToKubelet  = "to-kubelet"
	certToStore    = "to-store"
	certFront      = "front-proxy"
	certRoost      = "roost"
	certOperator   = access.KubernetesOperator
	certPolicy     = "policy"
	certVolumes    = "volumes"
	certMetrics    = "metrics"
	certCSR        = "asked" // certificate for an approved CertificateSigningRequest
)

// hostCertificates returns the certificates that hosts may request, by name.
func hostCertificates() map[string]profile {
	return map[string]profile{
		certServer:     {clusterCA, true, serverSubject},
		certController: {clusterCA, true, client("system:kube-controller-manager", "")},
		certScheduler:  {clusterCA, true, client("system:kube-scheduler", "")},
		certToKubelet:  {clusterCA, true, client(userServer, "")},
		certVolumes:    {clusterCA, true, client(userVolumes, "")},
		certMetrics:    {proxyCA, true, metricsSubject},
		certRoost:      {clusterCA, true, client("roost:controller", "system:masters")},
		certFront:      {proxyCA, true, client(metrics.ClientName, "")},
		certToStore:    {storeCA, true, client(name, "")},
		certProxy:      {clusterCA, false, client("system:kube-proxy", "")},
		certNode:       {nodeCA, false, nodeSubject},
		certKubelet: {clusterCA, false, func(by component.Requester) (subject, error) {
			return subject{name: "system:node:" + by.Host.Name, group: "system:nodes"}, nil
		}},
		certPolicy: {clusterCA, false, client(userPolicy, "")},
	}
}

// Issue returns credentials to hosts that are configured for Kubernetes, and to operators.
func (Authority) Issue(
	have component.Secrets, by component.Requester, join *api.CredentialRequest, now time.Time,
) (*api.Credentials, error) {
	var err error
	out := &api.Credentials{Schema: 1, Certificates: map[string]string{},
		Authorities: map[string]string{clusterCA: string(have[clusterCA+".crt"])}}
	profiles := map[string]profile{certOperator: {clusterCA, false, operatorSubject}}
	control := false
	if by.Host != nil {
		if by.Config.Kubernetes == nil {
			return nil, api.Denied.Errorf("cannot issue certificates of Kubernetes: it is not configured for host %s",
				by.Host.Name)
		}
		profiles = hostCertificates()
		control = by.Host.Personality.RunsControlPlane()
	} else if servers := operatorServers(by); len(servers) > 0 {
		out.Address = servers[0]
		out.Alternatives = servers[1:]
		out.Personal = true
	} else {
		return nil, api.Busy.Errorf("cannot reach Kubernetes: no controller runs it yet; see 'roost site status'")
	}
	for name, request := range join.Requests {
		if name == certCSR && control {
			life := time.Duration(min(join.Seconds, int64(lifeCSR/time.Second))) * time.Second
			out.Certificates[name], err = signCSR(request, life, have[clusterCA+".crt"], have[clusterCA+".key"],
				now)
			if err != nil {
				return nil, api.Invalid.Errorf("cannot sign certificate request: %v", err)
			}
			continue
		}
		kind, ok := profiles[name]
		if !ok || kind.control && !control {
			return nil, api.Denied.Errorf("cannot issue certificate %q of Kubernetes: the requester is not authorized",
				name)
		}
		subject, err := kind.subject(by)
		if err != nil {
			return nil, err
		}
		out.Certificates[name], err = signAs(request, subject, have[kind.ca+".crt"], have[kind.ca+".key"],
			now)
		if err != nil {
			return nil, api.Invalid.Errorf("cannot issue certificate %q of Kubernetes: %v", name, err)
		}
		out.Authorities[kind.ca] = string(have[kind.ca+".crt"])
	}
	out.Secrets = map[string][]byte{}
	if mark := have[protectionMarker]; mark != nil && by.Host != nil {
		out.Secrets[protectionMarker] = mark
	}
	if control {
		out.Secrets[accountKey] = have[accountKey]
		out.Secrets[encryptionKey] = have[encryptionKey]
		for _, optional := range []string{securityMarker, encryptionFile} {
			if have[optional] != nil {
				out.Secrets[optional] = have[optional]
			}
		}
	}
	return out, nil
}

// operatorServers returns the URL of the API at the site's virtual IP, with a preference for IPv4, which every
// controller has. If the site has none, it returns those of the servers, beginning with the coordinator.
func operatorServers(by component.Requester) (list []string) {
	if by.Config != nil {
		if site := component.SiteAddresses(by.Config); len(site) > 0 {
			return []string{serverURL(cmp.Or(firstIPv4(site), site[0]))}
		}
	}
	for _, in := range by.Placement.Servers.Members() {
		if by.Placement.Coordinates(by.Placement.Servers, in.Host) {
			list = slices.Insert(list, 0, serverURL(in.Address))
		} else {
			list = append(list, serverURL(in.Address))
		}
	}
	return list
}

// firstIPv4 returns the first IPv4 address of a list, or "".
func firstIPv4(addresses []string) string {
	for _, text := range addresses {
		if address, err := netip.ParseAddr(text); err == nil && address.Is4() {
			return text
		}
	}
	return ""
}

// operatorSubject returns an operator's subject, with a lifetime of one day. Roost binds roles to the group of their
// account. That of their role is for the bindings of users, and for those of release 0.4 after a rollback.
func operatorSubject(by component.Requester) (subject, error) {
	if by.Account == nil {
		return subject{}, api.Denied.Errorf("cannot issue a certificate of Kubernetes: request it with your own key")
	}
	life := lifeOperator
	if by.Remaining > 0 { // the bindings to the role would outlast the end date
		life = min(life, by.Remaining)
	}
	return subject{
		name: by.Operator, group: groupOf(by.Role), account: accountGroup(by.Account.User), life: life,
	}, nil
}

// serverSubject returns the API server's subject, with all names and addresses that clients use.
func serverSubject(by component.Requester) (subject, error) {
	desired := by.Config.Kubernetes.Defaults()
	first, err := nth(desired.Services, 1)
	if err != nil {
		return subject{}, err
	}
	out := subject{name: "kube-apiserver", server: true, names: []string{
		"kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc." + desired.Domain,
		"localhost", by.Host.Name,
	}}
	out.addresses = append(by.Served(), first.AsSlice(), net.IPv4(127, 0, 0, 1))
	for _, controller := range by.Site.Controllers {
		u, err := url.Parse(controller)
		if err != nil {
			continue
		}
		if address, err := netip.ParseAddr(u.Hostname()); err == nil {
			out.addresses = append(out.addresses, address.AsSlice())
		} else if !slices.Contains(out.names, u.Hostname()) {
			out.names = append(out.names, u.Hostname())
		}
	}
	return out, nil
}

func nodeSubject(by component.Requester) (subject, error) {
	return subject{name: "system:node:" + by.Host.Name, group: "system:nodes", server: true,
		names: []string{by.Host.Name}, addresses: by.Addresses()}, nil
}

// metricsSubject returns the metrics server's subject, with the service name that the API server verifies.
func metricsSubject(component.Requester) (subject, error) {
	names := []string{metricsServiceName + ".kube-system.svc"}
	return subject{name: metricsServiceName, server: true, names: names}, nil
}

// StoreTLS returns the TLS configuration of the store's etcd endpoint on this controller. It accepts only client
// certificates from the cluster's store CA.
func StoreTLS(have component.Secrets, now time.Time) (*tls.Config, error) {
	pair, err := issueToSelf(have, storeCA, subject{name: "store", server: true, names: []string{"localhost"},
		addresses: []net.IP{net.IPv4(127, 0, 0, 1)}}, now)
	if err != nil {
		return nil, fmt.Errorf("cannot serve the store to Kubernetes: %w", err)
	}
	clients := x509.NewCertPool()
	clients.AppendCertsFromPEM(have[storeCA+".crt"])
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, ClientCAs: clients,
		ClientAuth: tls.RequireAndVerifyClientCert, NextProtos: []string{"h2"}}, nil
}

// issueToSelf returns a key and a certificate that exist only in the memory of the control plane, and so are never
// renewed.
func issueToSelf(have component.Secrets, ca string, s subject, now time.Time) (tls.Certificate, error) {
	key, err := newKey()
	if err != nil {
		return tls.Certificate{}, err
	}
	request, err := newRequest(key)
	if err != nil {
		return tls.Certificate{}, err
	}
	s.life = certificate.RootLifetime
	cert, err := signAs(request, s, have[ca+".crt"], have[ca+".key"], now)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair([]byte(cert), key)
}
