package access

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
)

// NewKubernetesRequest generates a key for an operator, and the request for its certificate.
func NewKubernetesRequest() (key []byte, join api.CredentialRequest, err error) {
	private, err := certificate.NewKey()
	if err != nil {
		return nil, join, err
	}
	der, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		return nil, join, fmt.Errorf("cannot generate key: %w", err)
	}
	key = pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
	request, err := certificate.Request(private)
	return key, api.CredentialRequest{Schema: 1, Requests: map[string]string{KubernetesOperator: request}}, err
}

// Kubeconfig returns a self-contained kubeconfig for a site's cluster, with the server address, CA, client certificate
// and key. Each alternative server gets a context of its own, named SITE-ADDRESS.
func Kubeconfig(site string, material *api.Credentials, key []byte) ([]byte, error) {
	authority := material.Authorities[KubernetesCA]
	cert := material.Certificates[KubernetesOperator]
	if material.Address == "" || authority == "" || cert == "" {
		return nil, errors.New("cannot create kubeconfig: the site's response has no address, CA or certificate")
	}
	type object = map[string]any
	var clusters, contexts []any
	for i, server := range append([]string{material.Address}, material.Alternatives...) {
		name := site
		if u, err := url.Parse(server); err == nil && i > 0 {
			name += "-" + u.Hostname()
		}
		clusters = append(clusters, object{"name": name, "cluster": object{"server": server,
			"certificate-authority-data": []byte(authority)}})
		contexts = append(contexts, object{"name": name, "context": object{"cluster": name, "user": site}})
	}
	b, err := json.MarshalIndent(object{
		"apiVersion": "v1", "kind": "Config", "current-context": site, "clusters": clusters, "contexts": contexts,
		"users": []any{object{"name": site, "user": object{"client-certificate-data": []byte(cert),
			"client-key-data": key}}},
	}, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("cannot create kubeconfig: %w", err)
	}
	return append(b, '\n'), nil
}
