package command

import (
	"cmp"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/backup/kit"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/trust"
	"roost/appliance/trust/passphrase"
)

func defineRootKey(c *cobra.Command, file *string) {
	c.Flags().StringVar(file, "root-key", "",
		"authenticate with this root key file instead of as an admin; site.yaml or the recovery kit is next to it")
	c.Flags().String("controller", "",
		"with --root-key, `URL` of a controller, if the site has none at the address in site.yaml or the recovery kit")
}

// readRootKey is the only reader of root key files. It returns the key and its PEM text, which must not be stored: the
// file may have a passphrase.
func readRootKey(c *cobra.Command, path string) (*ecdsa.PrivateKey, []byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the site's root key: %w", err)
	}
	if passphrase.IsEncrypted(text) {
		if text, err = decryptRootKey(c, path, text); err != nil {
			return nil, nil, err
		}
	}
	key, err := trust.ParseRootKey(text)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot use %s: %w", path, err)
	}
	return key, text, nil
}

// openRoot returns the site's root authority, with the key from the file at path.
func openRoot(c *cobra.Command, own *client.Context, path string) (*trust.Authority, error) {
	key, _, err := readRootKey(c, path)
	if err != nil {
		return nil, err
	}
	root, err := trust.OpenAuthority([]byte(own.Root), key)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s for site %s: it is not this site's root key", path, own.Site)
	}
	return root, nil
}

// connectAsAdmin connects to the site to manage its operators, either as the user or with the root key in a file.
func connectAsAdmin(c *cobra.Command, rootKey string) (*client.Context, *client.Client, error) {
	controller, _ := c.Flags().GetString("controller") // empty if the command has no such flag
	if rootKey == "" && controller != "" {
		return nil, nil, cli.Usage(c, errors.New("--controller needs --root-key"))
	}
	if rootKey == "" {
		return connectWithContext(c)
	}
	name, err := c.Flags().GetString("site")
	if err != nil {
		return nil, nil, err
	}
	own, err := rootContext(c, name, rootKey)
	if err != nil {
		return nil, nil, err
	}
	if controller != "" {
		own.URL = controller
		own.Controllers = nil
	}
	site, err := own.Client()
	return own, site, err
}

// rootContext returns a context that authenticates with a root key. It finds the site in the site.yaml or the
// recovery kit next to the key, or in a local context. It prefers the context's address, which is more recent.
func rootContext(c *cobra.Command, name, rootKey string) (*client.Context, error) {
	key, text, err := readRootKey(c, rootKey)
	if err != nil {
		return nil, err
	}
	own := &client.Context{}
	siteFile := filepath.Join(filepath.Dir(rootKey), "site.yaml")
	if document, err := os.ReadFile(siteFile); err == nil {
		file, err := trust.ParseSite(document)
		if err != nil {
			return nil, fmt.Errorf("cannot use %s: %w", siteFile, err)
		}
		own = &client.Context{Site: file.Name, URL: file.Controller, Root: file.Root}
		if name == "" {
			name = file.Name
		}
	}
	if own.Root == "" {
		if file := siteOfKit(filepath.Dir(rootKey), key); file != nil {
			own = &client.Context{Site: file.Name, URL: file.Controller, Root: file.Root}
			name = cmp.Or(name, file.Name)
		}
	}
	if known, _, err := client.Load(name); err == nil && (own.Root == "" || known.Root == own.Root) {
		own = &client.Context{Site: known.Site, URL: known.URL, Controllers: known.Controllers, Root: known.Root}
	} else if own.Root == "" {
		return nil, fmt.Errorf("cannot find the site of %s: neither %s nor its recovery kit is next to it, and %w",
			rootKey, filepath.Base(siteFile), err)
	}
	if _, err := trust.OpenAuthority([]byte(own.Root), key); err != nil {
		return nil, fmt.Errorf("cannot use %s for site %s: it is another site's root key", rootKey, own.Site)
	}
	own.Certificate, own.Key = own.Root, string(text)
	return own, nil
}

// siteOfKit returns the site of the newest recovery kit in a directory that a root key opens, or nil.
func siteOfKit(dir string, key *ecdsa.PrivateKey) *trust.SiteFile {
	var newest *kit.Kit
	entries, _ := os.ReadDir(dir) // the key may be readable although its directory is not
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) != ".kit" {
			continue
		}
		k, err := kit.Open(readKitFile(filepath.Join(dir, entry.Name())), key)
		if err == nil && (newest == nil || k.Created.After(newest.Created)) {
			newest = k
		}
	}
	if newest == nil {
		return nil
	}
	return &newest.Site
}
