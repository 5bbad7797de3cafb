package command

import (
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/rootkey"
)

func defineRootKey(c *cobra.Command, file *string) {
	c.Flags().StringVar(file, "root-key", "",
		"authenticate with this root key file instead of as an admin; site.yaml or the recovery kit is next to it")
	c.Flags().String("controller", "",
		"with --root-key, `URL` of a controller, if the site has none at the address in site.yaml or the recovery kit")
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
	own, err := rootkey.Context(c, name, rootKey)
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
