package openstack

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
)

// Certificates between the hosts of a cloud. Each has a CA of its own, because its holders differ in privilege: libvirt
// gives root to its clients, and a guest that escapes into QEMU can read the key of QEMU.
const (
	certLibvirt = "libvirt"
	certQEMU    = "qemu"  // the memory of a migrating VM, and consoles
	certRelay   = "relay" // see [Relay]
)

func hypervisorCertificates() []string { return []string{certLibvirt, certQEMU, certRelay} }
func controllerCertificates() []string { return []string{certQEMU, certRelay} }

// caSecret returns the name of the secret with the certificate and key of a CA. It is issued to no host.
func caSecret(cert string) string { return "ca." + cert }

// newCA returns a self-signed certificate and its key, in PEM.
func newCA(name, site string, now time.Time) ([]byte, error) {
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	self, err := certificate.SelfSign(key, "OpenStack "+name, site, now)
	if err != nil {
		return nil, err
	}
	text, err := certificate.EncodeKey(key)
	return append([]byte(certificate.Encode(self)), text...), err
}

// signPeer adds a certificate with which a host is both a client and a server, and that of its CA.
func signPeer(out *api.Credentials, ca []byte, name, request string, by component.Requester, now time.Time) error {
	pair, err := tls.X509KeyPair(ca, ca)
	if err != nil {
		return fmt.Errorf("cannot read the CA of %s: %w", name, err)
	}
	public, err := certificate.RequestedKey(request)
	if err != nil {
		return err
	}
	lifetime := certificate.LeafLifetime
	if name == certQEMU { // it reads the certificate of its console only once
		lifetime = certificate.RootLifetime / 2
	}
	cert, err := certificate.Issuer{Certificate: pair.Leaf, Key: pair.PrivateKey.(crypto.Signer)}.Sign(
		&x509.Certificate{
			Subject:     pkix.Name{CommonName: peerName(by.Host.Name, by.Host.Fingerprint)},
			IPAddresses: by.Addresses(), BasicConstraintsValid: true,
			KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment, // QEMU demands both
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}, public, now, lifetime)
	if err != nil {
		return err
	}
	out.Certificates[name], out.Authorities[name] = certificate.Encode(cert), certificate.Encode(pair.Leaf)
	return nil
}

// peerFiles returns the names of a certificate, its key and its CA.
func peerFiles(name string) [3]string {
	return [3]string{name + ".crt", name + ".key", name + "-ca.crt"}
}

// peerPaths returns [peerFiles] in a key directory.
func peerPaths(dir, name string) (list []string) {
	for _, file := range peerFiles(name) {
		list = append(list, dir+"/"+file)
	}
	return list
}

// peerStep returns the step that requests and renews a certificate.
func (b *reconciler) peerStep(name string) component.Step {
	files := peerFiles(name)
	check := func(context.Context) error {
		err := certificate.Usable(b.read(files[0]), b.read(files[1]), b.read(files[2]), b.address, b.Now())
		if err != nil || name == certQEMU {
			return err
		}
		return b.hasPeerName(b.read(files[0]))
	}
	apply := func(ctx context.Context) error {
		key, request, err := certificate.NewRequest()
		if err != nil {
			return err
		}
		material, err := b.Join(ctx, api.CredentialRequest{Schema: 1, Requests: map[string]string{name: request}})
		if err != nil {
			return err
		}
		return b.store(storedFile{files[2], []byte(material.Authorities[name])}, storedFile{files[1], key},
			storedFile{files[0], []byte(material.Certificates[name])})
	}
	return b.keyStep("certificate "+name, check, apply)
}

// peerSteps returns the steps for certificates, which a cloud on one host does not need.
func (b *reconciler) peerSteps(names []string) (steps []component.Step) {
	for _, name := range names {
		if b.cloud != nil {
			steps = append(steps, b.peerStep(name))
		}
	}
	return steps
}
