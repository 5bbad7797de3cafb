package trust

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/images"
)

// Grant signs an assignment.
func (a *Authority) Grant(assignment *api.Assignment) (*api.Grant, error) {
	document, err := json.Marshal(assignment)
	if err != nil {
		return nil, fmt.Errorf("cannot sign grant: %w", err)
	}
	signed, err := a.Sign("grant", document)
	if err != nil {
		return nil, err
	}
	return &api.Grant{Document: document, Signature: signed.Signature, Chain: signed.Chain}, nil
}

// Certify adds the certificates for the keys of an enrollment to an assignment, and signs it. The root also certifies
// the CA of a first controller.
func (a *Authority) Certify(out *api.Assignment, e *api.Enrollment) (*api.Grant, error) {
	node, err := certificate.RequestedKey(e.Request)
	if err != nil {
		return nil, err
	}
	out.Certificate, err = a.Node(node, out.Host, out.Personality, out.Time)
	if err != nil {
		return nil, err
	}
	if a.IsRoot() && out.Personality.RunsControlPlane() {
		key, err := certificate.RequestedKey(e.Authority)
		if err != nil {
			return nil, err
		}
		out.Authority, err = a.Intermediate(key, out.Host, out.Time)
		if err != nil {
			return nil, err
		}
	}
	return a.Grant(out)
}

// Expect holds the values that a machine requires in its grant.
type Expect struct {
	Root  images.Digest // SHA-256 of the site's root certificate, DER, as the machine shows it on its console
	Key   images.Digest // fingerprint of the node key
	Nonce string
}

// Open verifies a grant and returns its assignment. Every part that the grant binds must be the machine's own.
func Open(grant *api.Grant, expect Expect) (*api.Assignment, error) {
	assignment := &api.Assignment{}
	decoder := json.NewDecoder(bytes.NewReader(grant.Document))
	if err := decoder.Decode(assignment); err != nil {
		return nil, fmt.Errorf("cannot open grant: %w", err)
	}
	if assignment.Schema < 1 || assignment.Schema > 3 {
		return nil, fmt.Errorf("cannot open grant: its schema %d is not supported", assignment.Schema)
	}
	root, err := pinned(assignment.Root, expect.Root)
	if err != nil {
		return nil, fmt.Errorf("cannot open grant: %w", err)
	}
	signed := Signature{Signature: grant.Signature, Chain: grant.Chain}
	if err := signed.Verify("grant", grant.Document, root); err != nil {
		return nil, fmt.Errorf("cannot open grant: %w", err)
	}
	switch {
	case assignment.Fingerprint != expect.Key:
		return nil, fmt.Errorf("cannot open grant: it is for the key %s, not this machine's", assignment.Fingerprint)
	case assignment.Nonce != expect.Nonce:
		return nil, errors.New("cannot open grant: it is for another boot of this machine")
	}
	if err := checkCertificate(assignment, root, expect.Key); err != nil {
		return nil, fmt.Errorf("cannot open grant: %w", err)
	}
	return assignment, nil
}

// pinned parses the root certificate and checks its fingerprint.
func pinned(text string, pin images.Digest) (*x509.Certificate, error) {
	certs, err := certificate.ParseChain([]byte(text))
	if err != nil || len(certs) != 1 {
		return nil, errors.New("it does not contain exactly one root certificate")
	}
	if images.DigestOf(certs[0].Raw) != pin {
		return nil, errors.New("its root certificate is not the site's")
	}
	return certs[0], nil
}

// checkCertificate verifies that the certificate in the assignment has the machine's key and names the host.
func checkCertificate(assignment *api.Assignment, root *x509.Certificate, key images.Digest) error {
	chain, err := certificate.ParseChain([]byte(assignment.Certificate))
	if err != nil || len(chain) == 0 {
		return errors.New("it contains no certificate for the host")
	}
	if err := certificate.Verify(chain, []*x509.Certificate{root}, x509.ExtKeyUsageClientAuth, ""); err != nil {
		return err
	}
	if Fingerprint(chain[0].PublicKey) != key {
		return errors.New("its certificate is for another key")
	}
	if len(chain[0].URIs) != 1 || chain[0].URIs[0].Path != "/host/"+assignment.Host ||
		chain[0].URIs[0].Host != assignment.Site {
		return errors.New("its certificate names another host")
	}
	return nil
}
