package trust

import (
	"crypto/ecdsa"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"time"

	"roost/appliance/api/certificate"
)

// fileServer contains both the certificate and the key of an API server, so that they always match.
const fileServer = "server.pem"

// PersistentServer is like [Authority.Server], but reuses the certificate in dir while it is current, because users
// have configured their browsers to accept it. Otherwise it issues and stores a new one. If storing fails, it returns
// the usable certificate together with an error.
func (a *Authority) PersistentServer(dir Dir, addresses []net.IP, now time.Time) (*tls.Certificate, error) {
	stored, err := dir.Read(fileServer)
	if err == nil {
		if out, err := tls.X509KeyPair(stored, stored); err == nil && a.IsCurrent(&out, addresses, now) {
			return &out, nil
		}
	}
	out, issueErr := a.Server(addresses, now)
	if issueErr != nil {
		return nil, issueErr
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return out, fmt.Errorf("cannot read the server's certificate: %w", err)
	}
	text, err := EncodeKey(out.PrivateKey.(*ecdsa.PrivateKey)) // Server generates ECDSA keys
	if err == nil {
		text = append(text, certificate.Encode(out.Leaf)+certificate.Encode(a.chain()...)...)
		err = dir.Write(fileServer, text)
	}
	if err != nil {
		return out, fmt.Errorf("cannot store the server's certificate: %w", err)
	}
	return out, nil
}

// IsCurrent reports whether a server certificate was issued by this CA, covers all of the addresses and needs no
// renewal. It may cover more, because a controller holds its virtual IPs only while it is active.
func (a *Authority) IsCurrent(server *tls.Certificate, addresses []net.IP, now time.Time) bool {
	if server == nil || len(server.Certificate) != 1+len(a.chain()) {
		return false
	}
	for i, c := range a.chain() {
		if !slices.Equal(server.Certificate[1+i], c.Raw) {
			return false
		}
	}
	for _, address := range addresses {
		if !slices.ContainsFunc(server.Leaf.IPAddresses, address.Equal) {
			return false
		}
	}
	return !certificate.Renewable(server.Leaf, now)
}
