package openstack

import (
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
	CertLibvirt = "libvirt"
	CertQEMU    = "qemu"  // the memory of a migrating VM, and consoles
	CertRelay   = "relay" // see [tlsproxy.Relay]
)

// HypervisorCertificates returns the names of the certificates that a hypervisor needs to reach other hosts.
func HypervisorCertificates() []string { return []string{CertLibvirt, CertQEMU, CertRelay} }

// ControllerCertificates returns those that the control plane needs.
func ControllerCertificates() []string { return []string{CertQEMU, CertRelay} }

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
	if name == CertQEMU { // it reads the certificate of its console only once
		lifetime = certificate.RootLifetime / 2
	}
	cert, err := certificate.Issuer{Certificate: pair.Leaf, Key: pair.PrivateKey.(crypto.Signer)}.Sign(
		&x509.Certificate{
			Subject:     pkix.Name{CommonName: PeerName(by.Host.Name, by.Host.Fingerprint)},
			IPAddresses: by.Addresses(), BasicConstraintsValid: true,
			KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment, // QEMU demands both
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}, public, now, lifetime)
	if err != nil {
		return err
	}
	out.Certificates[name] = certificate.Encode(cert)
	out.Authorities[name] = certificate.Encode(pair.Leaf)
	return nil
}

// PeerFiles returns the names of a certificate, its key and its CA.
func PeerFiles(name string) [3]string {
	return [3]string{name + ".crt", name + ".key", name + "-ca.crt"}
}

// PeerPaths returns [PeerFiles] in a key directory.
func PeerPaths(dir, name string) (list []string) {
	for _, file := range PeerFiles(name) {
		list = append(list, dir+"/"+file)
	}
	return list
}
