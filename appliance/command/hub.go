package command

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/rootkey"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// Hub returns the roost hub command, with the verbs that run on the hub's computer.
func Hub(local ...*cobra.Command) *cobra.Command {
	verbs := []*cobra.Command{hubInitCommand(), hubLoginCommand(), hubConsoleCommand(), hubCharterCommand()}
	verbs = append(verbs, hubRequestCommand(), hubBackupsCommand())
	return cli.Noun("hub", "Create, run and log in to the hub of a fleet", append(verbs, local...)...)
}

// oldKeyHint lists the remedies for a server at url that has an earlier hub key. The causes look the same from here.
func oldKeyHint(url, fleet string) string {
	return "if the hub was restored from a backup with an earlier hub key, sites refuse it too: run roost hub init " +
		"DIR --fleet-key FILE, and restore the backup into DIR; if you ran roost hub init only as a drill, return to " +
		"the previous hub with roost hub login " + url + " --fleet " + fleet + " --force"
}

// connectHub connects to the hub that the user is logged in to.
func connectHub(c *cobra.Command) (*hubclient.Client, error) { return dialHub(c, false) }

// connectUnlisted is [connectHub] for a user whose key the fleet may not list.
func connectUnlisted(c *cobra.Command) (*hubclient.Client, error) { return dialHub(c, true) }

func dialHub(c *cobra.Command, unlisted bool) (*hubclient.Client, error) {
	connect := hubclient.Connect
	if unlisted {
		connect = hubclient.ConnectUnlisted
	}
	login, err := hubclient.Load()
	if err != nil {
		return nil, err
	}
	key, err := loadOrCreateKey()
	if err != nil {
		return nil, err
	}
	hub, newer, err := connect(c.Context(), login, key, hubclient.Route(c.Context()))
	if errors.Is(err, link.ErrUnknownKey) {
		urls := charter.Content[api.Charter](login.Documents.Charter).URLs
		refusing := slices.Index(urls, link.UnknownKeyURL(err))
		return nil, fmt.Errorf("%w; %s", err, oldKeyHint(urls[max(refusing, 0)], login.Fleet))
	} else if err != nil {
		return nil, err
	}
	warnOutdated(c, hub.Fleet)
	if newer {
		err = login.Save()
	}
	return hub, err
}

// withHub returns the function of a verb that uses the hub.
func withHub(run func(*cobra.Command, *hubclient.Client, []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("site") && c.Parent().Name() != "site" { // ignoring it could change the entire fleet
			return cli.Usage(c, errors.New("cannot use --site with a verb of the hub; use --select name=NAME"))
		}
		hub, err := connectHub(c)
		if err != nil {
			return err
		}
		defer hub.Close()
		return run(c, hub, args)
	}
}

func saveLogin(f *charter.Fleet) error { return hubclient.LoginOf(f).Save() }

func hubLoginCommand() *cobra.Command {
	var fleet, keyFile string
	c := &cobra.Command{
		Use:   "login URL",
		Short: "Log in to the hub of a fleet",
		Long: "Download the fleet's charter, verify it against the public fleet key, and store it in place of any " +
			"other login. Get that key from an admin, not from the hub. The admin must also add your own key, " +
			"which roost operator key prints.",
		Args: cli.Exact(1),
	}
	c.Flags().StringVar(&fleet, "fleet", "", "public fleet key, as printed by roost hub charter")
	force := c.Flags().Bool("force", false, "accept a charter older than your login's, as after a restore drill")
	c.Flags().StringVar(&keyFile, "fleet-key", "", "file with the private fleet key, in place of --fleet")
	c.MarkFlagsOneRequired("fleet", "fleet-key")
	c.MarkFlagsMutuallyExclusive("fleet", "fleet-key")
	c.RunE = func(c *cobra.Command, args []string) error {
		if keyFile != "" {
			key, err := rootkey.ReadFleetKey(keyFile)
			if err != nil {
				return err
			}
			fleet = trust.ShowKey(&key.PublicKey)
		}
		if _, err := trust.ReadKey(fleet); cmp.Or(err, charter.CheckURL(args[0])) != nil {
			return cli.Usage(c, cmp.Or(err, charter.CheckURL(args[0])))
		}
		signed, err := hubclient.Route(c.Context()).Charter(c.Context(), args[0])
		if err != nil {
			return err
		}
		documents := api.FleetDocuments{Charter: signed}
		f, err := charter.Open(fleet, documents)
		if old, none := hubclient.Load(); err == nil && none == nil && old.Shares(f) {
			f, err = resumeLogin(old, documents, *force, oldKeyHint(args[0], fleet))
		}
		if err == nil {
			err = saveLogin(f)
		}
		if err != nil {
			return err
		}
		return withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
			_, err := fmt.Fprintf(c.OutOrStdout(), "Logged in to fleet %s.\n", hub.Fleet.Charter.Name)
			return err
		})(c, nil)
	}
	return c
}

// resumeLogin returns the fleet of a login with a charter, which may be older than the login's only with force.
// hint ends that refusal.
func resumeLogin(old *hubclient.Login, offered api.FleetDocuments, force bool, hint string) (*charter.Fleet, error) {
	f, err := old.Open()
	if err == nil {
		f, err = f.With(offered)
	}
	switch {
	case !api.Conflict.In(err) && !api.Invalid.In(err): // the charter is valid, so Invalid means an earlier fleet key
		return f, err
	case !force:
		return nil, errors.New("cannot log in: a newer charter replaces that of this hub, which may be stolen; " + hint)
	case old.Documents.People.Version().Charter > offered.Charter.Version().Charter: // it would block later lists
		old.Documents.People = nil
		old.Changes = nil
	}
	old.Fleet = offered.Charter.Key
	old.Documents.Charter = offered.Charter
	return old.Open()
}

func hubConsoleCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "console",
		Short: "Print a sign-in link for the hub's web pages",
		Long: "Print a link that signs a browser in to the hub as you. It works once, within 5 minutes. The session " +
			"lasts 12 hours, and ends when the hub restarts or you are removed. It opens no site.",
		Args: cli.Exact(0),
		RunE: withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
			var ticket api.HubTicket
			if err := hub.Do(c.Context(), http.MethodPost, "/v1/tickets", nil, &ticket); err != nil {
				return err
			}
			_, err := fmt.Fprintln(c.OutOrStdout(), cli.Printable(hub.URL()+ticket.Path))
			return err
		}),
	}
}
