package kubernetes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
)

// certificates maps the names of this host's certificates to their CAs.
func (r *reconciler) certificates() map[string]string {
	list := map[string]string{}
	for name, c := range hostCertificates() {
		if !c.control || r.control {
			list[name] = c.ca
		}
	}
	return list
}

func (r *reconciler) read(name string) []byte {
	content, err := r.Keys.Read(name)
	if err != nil {
		return nil // treated as missing
	}
	return content
}

// hasKeys returns nil if this host has all keys and certificates.
func (r *reconciler) hasKeys(context.Context) error {
	certs := r.certificates()
	for _, name := range slices.Sorted(maps.Keys(certs)) {
		key := r.read(name + ".key")
		cert := r.read(name + ".crt")
		authority := r.read(certs[name] + ".crt")
		if key == nil || cert == nil || authority == nil {
			return fmt.Errorf("the site has not issued certificate %s yet", name)
		}
		address := ""
		if name == certServer || name == certNode {
			address = r.address
		}
		if err := certificate.Usable(cert, key, authority, address, r.Now()); err != nil {
			return fmt.Errorf("certificate %s: %w", name, err)
		}
	}
	if r.control && (r.read(accountKey) == nil || r.read(encryptionFile) == nil) {
		return errors.New("the site has not issued the shared keys of controllers yet")
	}
	return nil
}

// requestKeys generates missing keys and requests new certificates for all of them.
func (r *reconciler) requestKeys(ctx context.Context) error {
	join := api.CredentialRequest{Schema: 1, Requests: map[string]string{}}
	for name := range r.certificates() {
		key := r.read(name + ".key")
		if _, err := parseKey(key); err != nil {
			key, err = newKey()
			if err != nil {
				return err
			}
			if err := r.Keys.Write(name+".key", key); err != nil {
				return err
			}
		}
		request, err := newRequest(key)
		if err != nil {
			return err
		}
		join.Requests[name] = request
	}
	material, err := r.Join(ctx, join)
	if err != nil {
		return err
	}
	write := map[string][]byte{}
	for authority, cert := range material.Authorities {
		write[authority+".crt"] = []byte(cert)
	}
	for name, cert := range material.Certificates {
		write[name+".crt"] = []byte(cert)
	}
	for _, marker := range []string{securityMarker, protectionMarker} { // first, because hasKeys cannot require them
		if text := material.Secrets[marker]; text != nil {
			if err := r.Keys.Write(marker, text); err != nil {
				return err
			}
		}
	}
	r.setSafeguards(r.resolve(r.stored))
	if r.control {
		write[accountKey] = material.Secrets[accountKey]
		write[encryptionFile], err = encryption([][]byte{material.Secrets[encryptionKey]}, 0)
		if err != nil {
			return err
		}
		if rotated := material.Secrets[encryptionFile]; rotated != nil {
			write[encryptionFile] = rotated
		}
	}
	for _, name := range slices.Sorted(maps.Keys(write)) {
		if bytes.Equal(r.read(name), write[name]) {
			continue // a newer file would restart services
		}
		if err := r.Keys.Write(name, write[name]); err != nil {
			return err
		}
	}
	return nil
}
