package redfish

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"math/big"
	"net/http"
	"slices"
	"time"
)

// Server returns a server for the BMC, whose ServeTLS needs no files.
func (b *BMC) Server() *http.Server {
	return &http.Server{
		Handler: b, ReadTimeout: time.Minute, TLSConfig: &tls.Config{GetCertificate: b.certificate},
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}
}

// certificate is derived from the password, so that it survives a restart. Like that of many real BMCs, it is
// self-signed, has expired, and names no address.
func (b *BMC) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	seed := sha256.Sum256(fmt.Append(nil, b.Password, slices.Contains(b.Faults(), NewCertificate)))
	key := ed25519.NewKeyFromSeed(seed[:])
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Roost lab BMC"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Unix(1e9, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
