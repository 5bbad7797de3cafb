// Package certificates loads the registry certificates that docker and podman use, so that roost can access any
// private registry that they can.
//
// The layout is that of containers-certs.d(5): one directory per registry, with CA certificates in *.crt files and a
// client certificate in a *.cert file next to its *.key file.
package certificates

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// searchDirs returns the directories that may hold certificates for a registry.
func searchDirs(registry string) []string {
	all := []string{"/etc/containers/certs.d", "/etc/docker/certs.d"}
	if home, err := os.UserHomeDir(); err == nil {
		all = append(all, filepath.Join(home, ".config/containers/certs.d"))
	}
	for i := range all {
		all[i] = filepath.Join(all[i], registry)
	}
	return all
}

// Add configures t with the local certificates for registry (HOST or HOST:PORT), in addition to the CAs that t already
// trusts. If there are none, t is unchanged.
func Add(t *http.Transport, registry string) error {
	for _, dir := range searchDirs(registry) {
		entries, err := os.ReadDir(dir)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // skip other users' directories
			continue
		}
		if err != nil {
			return fmt.Errorf("cannot read certificates for %s: %w", registry, err)
		}
		for _, entry := range entries {
			if err := add(t, filepath.Join(dir, entry.Name())); err != nil {
				return fmt.Errorf("cannot use certificates for %s: %w", registry, err)
			}
		}
	}
	return nil
}

func add(t *http.Transport, file string) error {
	authority := strings.HasSuffix(file, ".crt")
	name, client := strings.CutSuffix(file, ".cert")
	if !authority && !client {
		return nil
	}
	config := &tls.Config{}
	if t.TLSClientConfig != nil {
		config = t.TLSClientConfig.Clone()
	}
	t.TLSClientConfig = config
	if client {
		pair, err := tls.LoadX509KeyPair(file, name+".key")
		config.Certificates = append(config.Certificates, pair)
		return err
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if config.RootCAs == nil {
		config.RootCAs, err = x509.SystemCertPool()
		if err != nil {
			return err
		}
	}
	if !config.RootCAs.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s contains no PEM certificate", file)
	}
	return nil
}
