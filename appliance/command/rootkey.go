package command

import (
	"crypto/ecdsa"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/client"
	"roost/appliance/trust"
)

func defineRootKey(c *cobra.Command, file *string) {
	c.Flags().StringVar(file, "root-key", "",
		"authenticate with the site's root key in this file instead of as an admin; site.yaml is expected beside it")
}

// readRootKey reads the file of --root-key, and returns its key and its text.
func readRootKey(path string) (*ecdsa.PrivateKey, []byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the site's root key: %w", err)
	}
	key, err := trust.ParseRootKey(text)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot use %s: %w", path, err)
	}
	return key, text, nil
}

// openRoot returns the root authority of a site, whose key is in a file.
func openRoot(own *client.Context, path string) (*trust.Authority, error) {
	key, _, err := readRootKey(path)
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
	if rootKey == "" {
		return connectWithContext(c)
	}
	name, err := c.Flags().GetString("site")
	if err != nil {
		return nil, nil, err
	}
	own, err := rootContext(name, rootKey)
	if err != nil {
		return nil, nil, err
	}
	site, err := own.Client()
	return own, site, err
}

// rootContext finds the site of a root key: from site.yaml beside the key, else from a context on this computer. If
// there are both, the context's address wins, because it is newer.
func rootContext(name, rootKey string) (*client.Context, error) {
	key, text, err := readRootKey(rootKey)
	if err != nil {
		return nil, err
	}
	own := &client.Context{}
	beside := filepath.Join(filepath.Dir(rootKey), "site.yaml")
	if document, err := os.ReadFile(beside); err == nil {
		file, err := trust.ParseSite(document)
		if err != nil {
			return nil, fmt.Errorf("cannot use %s: %w", beside, err)
		}
		own = &client.Context{Site: file.Name, URL: file.Controller, Root: file.Root}
		if name == "" {
			name = file.Name
		}
	}
	if known, _, err := client.Load(name); err == nil && (own.Root == "" || known.Root == own.Root) {
		own = &client.Context{Site: known.Site, URL: known.URL, Controllers: known.Controllers, Root: known.Root}
	} else if own.Root == "" {
		return nil, fmt.Errorf("cannot find the site of %s: %s does not exist, and %w", rootKey, beside, err)
	}
	if _, err := trust.OpenAuthority([]byte(own.Root), key); err != nil {
		return nil, fmt.Errorf("cannot use %s for site %s: it is another site's root key", rootKey, own.Site)
	}
	own.Certificate, own.Key = own.Root, string(text)
	return own, nil
}
