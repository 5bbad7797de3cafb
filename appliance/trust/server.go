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

	"roost/appliance/certificate"
)

// fileServer holds the certificate of an API server and its key: together, so that they always fit.
const fileServer = "server.pem"

// KeptServer is [Authority.Server] for programs that restart. It returns the certificate that dir keeps for as long as
// that serves, for people told their browsers to accept this one. Else it makes a new one and keeps that. A new
// certificate that cannot be kept comes with an error, and serves all the same.
func (a *Authority) KeptServer(dir Dir, addresses []net.IP, now time.Time) (*tls.Certificate, error) {
	kept, err := dir.Read(fileServer)
	if err == nil {
		if out, err := tls.X509KeyPair(kept, kept); err == nil && a.Serves(&out, addresses, now) {
			return &out, nil
		}
	}
	out, makes := a.Server(addresses, now)
	if makes != nil {
		return nil, makes
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return out, fmt.Errorf("cannot read the server's certificate: %w", err)
	}
	text, err := EncodeKey(out.PrivateKey.(*ecdsa.PrivateKey)) // as Server made it
	if err == nil {
		text = append(text, certificate.Encode(out.Leaf)+certificate.Encode(a.chain()...)...)
		err = dir.Write(fileServer, text)
	}
	if err != nil {
		return out, fmt.Errorf("cannot keep the server's certificate: %w", err)
	}
	return out, nil
}

// Serves reports whether a server's certificate is of this authority, is for all of the addresses and needs no renewal.
// It may name more: a controller holds some of its addresses only at times.
func (a *Authority) Serves(server *tls.Certificate, addresses []net.IP, now time.Time) bool {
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
