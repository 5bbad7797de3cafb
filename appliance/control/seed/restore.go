package seed

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/client"
	"roost/appliance/trust"
	"roost/images"
)

// openBackup verifies the backup for a seed. It returns a function that writes it for the new controller, and a
// separate state directory, so that the seed does not confuse the new controller with the lost one of the same name.
// The file stays open until the process ends.
func openBackup(
	ctx context.Context, config Config, root *trust.Authority,
) (handover func(io.Writer, crypto.PublicKey) error, dir string, err error) {
	own, ok := config.RootKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, "", errors.New("cannot decrypt backup: want the site's root key, not a device that signs with it")
	}
	file, err := os.Open(config.Restore)
	if err != nil {
		return nil, "", fmt.Errorf("cannot restore site %s: %w", config.Site.Name, err)
	}
	defer func() {
		if err != nil {
			file.Close()
		}
	}()
	info, err := file.Stat()
	if err != nil {
		return nil, "", err
	}
	b, err := backup.Open(file, info.Size(), root.Root())
	if err != nil {
		return nil, "", err
	}
	if !slices.Contains(b.Controllers, config.Site.Controller) {
		return nil, "", fmt.Errorf(
			"cannot restore site %s: its hosts connect to the controller at %s, not at %s; "+
				"give --seed a site.yaml with one of those in controller and config",
			config.Site.Name, strings.Join(b.Controllers, " "), config.Site.Controller,
		)
	}
	key, err := b.Unlock(own)
	if err != nil {
		return nil, "", err
	}
	machine, err := json.Marshal(config.Site.First)
	if err != nil {
		return nil, "", err
	}
	b.Spare = config.Spare
	b.Drill = !config.TakeOver
	if b.Drill {
		machine = append(machine, "drill"...)
	}
	replacement := images.DigestOf(append(machine, b.Digest...)).Hex()
	handover = func(w io.Writer, to crypto.PublicKey) error {
		// hours may have passed since the first check
		if err := config.checkRestore(ctx); err != nil {
			return err
		}
		return b.AddRecipient(w, key, root, to)
	}
	return handover, filepath.Join(config.Dir, "restore-"+replacement[:12]), nil
}

// checkRestore returns an error if the site still runs in this network or, except for a drill, in another.
func (c *Config) checkRestore(ctx context.Context) error {
	if c.CheckHub != nil && c.TakeOver {
		if err := c.CheckHub(ctx); err != nil {
			return err
		}
	}
	return c.checkSiteDown(ctx)
}

const probeTimeout = 3 * time.Second

// checkSiteDown returns an error if any controller of the site responds, because a restore would create a second site.
// It probes the addresses in the site file, in the backup, and in c.Controllers, which includes controllers that joined
// after the backup. It skips the seed's own address, which may be that of a lost controller.
func (c *Config) checkSiteDown(ctx context.Context) error {
	site := c.Site
	roots, err := certificate.ParseChain([]byte(site.Root))
	if err != nil || len(roots) != 1 {
		return fmt.Errorf("cannot use root of site %s: want one PEM certificate", site.Name)
	}
	manifest, err := backup.ReadManifest(c.Restore, roots[0])
	if err != nil {
		return fmt.Errorf("cannot restore site %s: %w", site.Name, err)
	}
	urls := slices.Concat([]string{site.Controller}, manifest.Controllers, c.Controllers)
	slices.Sort(urls)
	urls = slices.Compact(urls)
	var probes sync.WaitGroup
	for i, address := range urls {
		probes.Go(func() {
			if address == "https://"+c.Address || !answers(ctx, address, roots) {
				urls[i] = ""
			}
		})
	}
	probes.Wait()
	urls = slices.DeleteFunc(urls, func(u string) bool { return u == "" })
	if len(urls) == 0 {
		return ctx.Err()
	}
	return fmt.Errorf("cannot replace the controller of site %s: it still runs at %s. Replace a lost controller with "+
		"roost host forget and roost host approve, after roost site recover-quorum if the site has no quorum; "+
		"or use roost site restore; or power all controllers off permanently and try again",
		site.Name, strings.Join(urls, ", "))
}

// answers reports whether a controller under the site's root listens at a URL. It uses only the TLS handshake, because
// a controller without quorum answers requests late or with an error.
func answers(ctx context.Context, address string, roots []*x509.Certificate) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: client.ServerName, InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error { // ignores validity periods
			return certificate.Verify(state.PeerCertificates, roots, x509.ExtKeyUsageServerAuth, client.ServerName)
		},
	}}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")))
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
