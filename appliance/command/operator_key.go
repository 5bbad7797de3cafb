package command

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/api/certificate"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/trust"
	"roost/images/filesystem"
)

func operatorKeyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "key",
		Short: "Print your public key, so that an admin can add you to a site",
		Long: "Print your public key, so that an admin can add you to a site with roost operator add --key. If you " +
			"have no key, one is generated and used for all sites. The private key stays on this computer.",
		Args: cli.Exact(0),
		RunE: func(c *cobra.Command, _ []string) error {
			key, err := loadOrCreateKey()
			if err != nil {
				return err
			}
			public := trust.ShowKey(&key.PublicKey)
			fmt.Fprintln(c.OutOrStdout(), public)
			fmt.Fprintf(
				c.ErrOrStderr(),
				"Send this to an admin of the site, who runs: roost operator add YOUR-NAME --role ROLE --key %s\n",
				public,
			)
			return nil
		},
	}
}

// loadOrCreateKey reads the user's key, and generates it if it does not exist.
func loadOrCreateKey() (*ecdsa.PrivateKey, error) {
	path, err := client.KeyPath()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err == nil {
		key, err := trust.ParseKey(text)
		if err != nil {
			return nil, fmt.Errorf("cannot use %s: %w", path, err)
		}
		return key, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read your key: %w", err)
	}
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	text, err = trust.EncodeKey(key)
	if err != nil {
		return nil, err
	}
	if err := filesystem.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("cannot write your key: %w", err)
	}
	if err := writeNew(path, text, 0o600); err != nil {
		return nil, fmt.Errorf("cannot write your key: %w", err)
	}
	return key, nil
}
