package command

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/cli"
	"roost/appliance/command/jsonfile"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/directory"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

func hubInitCommand() *cobra.Command {
	var keyFile, name, admin, charterFile string
	var urls, remove []string
	var add map[string]string
	c := &cobra.Command{
		Use:   "init DIR",
		Short: "Create a fleet and the directory of its hub",
		Long: "Create a hub key and a charter in DIR, with you as the fleet's admin, and log in. Run it on your own " +
			"computer, and copy DIR to the hub's. The fleet key is created if its file does not exist. Keep it " +
			"offline: it is needed only to change the charter and to restore the hub.\n\n" +
			"With an existing fleet key, it creates a hub that replaces a lost or stolen one. Sites switch to it as " +
			"soon as it responds at one of their URLs. Its admins replace those of any backup. They are taken from " +
			"your login, which may be out of date, so check them before you confirm.",
		Example: "  roost hub init hub --name shops --url https://hub.example.org:8443 --fleet-key fleet.key",
		Args:    cli.Exact(1),
	}
	f := c.Flags()
	f.StringVar(&keyFile, "fleet-key", "", "file with the private fleet key")
	f.StringVar(&name, "name", "", "name of the fleet")
	f.StringSliceVar(&urls, "url", nil, "URL at which sites reach the hub; repeat it for alternatives")
	f.StringVar(&admin, "admin", "", "your name in the fleet (default: your user name)")
	f.StringToStringVar(&add, "add-admin", nil, "add an admin, as NAME=KEY")
	f.StringSliceVar(&remove, "remove-admin", nil, "omit the admin of your login with this name")
	f.StringVar(&charterFile, "charter", "", "use the charter.json of a restored hub in place of your login")
	reset := f.Bool("reset-admins", false, "drop all admins of an existing fleet, except you and those of --add-admin")
	yes := f.Bool("yes", false, "do not ask for confirmation")
	c.MarkFlagRequired("fleet-key")
	c.RunE = func(c *cobra.Command, args []string) error {
		if directory.Exists(args[0]) {
			return fmt.Errorf("cannot create hub: %s already has one", args[0])
		}
		_, missing := os.Stat(keyFile)
		next, login, err := initialCharter(c, keyFile, charterFile, admin, *reset || missing != nil)
		if err == nil {
			next, err = editCharter(next, add, remove)
		}
		if err != nil {
			return err
		}
		next.Name = cmp.Or(name, next.Name)
		if len(urls) > 0 {
			next.URLs = urls
		}
		if next.Name == "" || len(next.URLs) == 0 {
			return cli.Usage(c, errors.New("a new fleet needs --name and --url"))
		}
		for _, base := range next.URLs {
			if err := cmp.Or(charter.CheckURL(base), charter.CheckName("fleet", next.Name)); err != nil {
				return cli.Usage(c, err)
			}
		}
		if err := showSigned(c, next, nil, nil); err != nil {
			return err
		}
		if err := cli.Confirm(c, *yes || missing != nil,
			"Other admins lose their access, and the people and admissions "+
				"that they signed become void. Your login moves to the new hub. Create it?"); err != nil {
			return err
		}
		f, err := createHub(args[0], keyFile, next, login)
		if err != nil {
			return err
		}
		warnOfSingleKeys(c, f)
		_, err = fmt.Fprintf(c.OutOrStdout(), "Created the hub of fleet %s. Move %s to a safe place offline.\n"+
			"Start the hub with:   roost hub serve %s\nOthers log in with:   roost hub login %s --fleet %s\n",
			f.Charter.Name, keyFile, args[0], f.Charter.URLs[0], f.Charter.Fleet)
		return err
	}
	return c
}

// loadLogin returns the user's login, or one with the charter in a file unless its name is empty.
func loadLogin(charterFile string) (*hubclient.Login, error) {
	if charterFile == "" {
		return hubclient.Load()
	}
	signed := &api.SignedDocument{}
	if err := jsonfile.Read(charterFile, signed); err != nil {
		return nil, err
	}
	login := &hubclient.Login{Fleet: signed.Key, Documents: api.FleetDocuments{Charter: signed}}
	_, err := login.Open()
	return login, err
}

// initialCharter returns the user's login and its charter, if there is one. With reset, the user is the only admin.
func initialCharter(
	c *cobra.Command, keyFile, charterFile, admin string, reset bool,
) (next api.Charter, login hubclient.Login, err error) {
	if stored, err := loadLogin(charterFile); err == nil {
		next = charter.Content[api.Charter](stored.Documents.Charter)
		login = *stored
		if _, err := useFleetKey(c, &next, keyFile); err != nil {
			return next, login, fmt.Errorf("cannot create hub: you are logged in to a fleet with another key (%w); "+
				"for a second fleet, set XDG_CONFIG_HOME to another directory", err)
		}
	} else if !errors.Is(err, hubclient.ErrNoLogin) {
		return next, login, err
	} else if !reset {
		return next, login, fmt.Errorf("cannot create hub: %s exists, but without a login its fleet's admins are "+
			"unknown; use an admin's computer, or add --reset-admins and an --add-admin for each other admin", keyFile)
	}
	if !reset {
		return next, login, nil
	}
	own, err := loadOrCreateKey()
	if err != nil {
		return next, login, err
	}
	if current, err := user.Current(); admin == "" && err == nil {
		if name := filepath.Base(current.Username); trust.IsOperatorName(name) { // Windows has DOMAIN\NAME
			admin = name
		}
	}
	next.Admins = []api.Person{{Name: cmp.Or(admin, "admin"), Key: trust.ShowKey(&own.PublicKey), Role: "admin"}}
	return next, login, nil
}

func createHub(dir, keyFile string, next api.Charter, login hubclient.Login) (*charter.Fleet, error) {
	fleetKey, err := readOrCreateFleetKey(keyFile)
	if err != nil {
		return nil, err
	}
	hubKey, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	next.HubKey = trust.ShowKey(&hubKey.PublicKey)
	f, err := signCharter(next, fleetKey, login)
	if err == nil {
		err = directory.Create(dir, directory.Identity{Key: hubKey, Charter: f.Documents.Charter})
	}
	if err != nil {
		return nil, err
	}
	return f, saveLogin(f)
}
