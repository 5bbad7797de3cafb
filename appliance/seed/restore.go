package seed

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/backup"
	"roost/appliance/client"
	"roost/appliance/trust"
	"roost/images"
)

// openBackup checks the backup of a seed. It returns a function that writes it for the new controller, and the
// directory in which the seed remembers that one: it must not take it for the lost one, whose name it gets. The file
// stays open until the process ends.
func openBackup(
	config Config, root *trust.Authority,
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
			"cannot restore site %s: its hosts look for the controller at %s, not at %s; "+
				"correct controller and config in the site file",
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
	replacement := images.DigestOf(append(machine, b.Digest...)).Hex()
	handover = func(w io.Writer, to crypto.PublicKey) error { return b.Pass(w, key, root, to) }
	return handover, filepath.Join(config.Dir, "restore-"+replacement[:12]), nil
}

const answerLimit = 3 * time.Second

// isGone returns an error while the site's controller answers: there must not be two.
func isGone(ctx context.Context, site *trust.SiteFile) error {
	controller, err := client.New(client.Config{URL: site.Controller, Root: []byte(site.Root)})
	if err != nil {
		return err
	}
	defer controller.Close()
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	if _, err := controller.Site(ctx); err != nil {
		return nil
	}
	return fmt.Errorf("cannot replace the controller of site %s: it still runs at %s. "+
		"Use roost site restore, or switch it off for good and try again", site.Name, site.Controller)
}
