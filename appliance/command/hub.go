package command

import (
	"cmp"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/user"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/cli"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/directory"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// Hub returns the roost hub command, with the verbs that run on the hub's computer.
func Hub(local ...*cobra.Command) *cobra.Command {
	verbs := []*cobra.Command{hubInitCommand(), hubLoginCommand(), hubConsoleCommand(), hubCharterCommand()}
	return cli.Noun("hub", "Create, run and log in to the hub of a fleet", append(verbs, local...)...)
}

// connectHub connects to the hub that the user is logged in to.
func connectHub(c *cobra.Command) (*hubclient.Client, error) {
	login, err := hubclient.Load()
	if err != nil {
		return nil, err
	}
	key, err := loadOrCreateKey()
	if err != nil {
		return nil, err
	}
	hub, newer, err := hubclient.Connect(c.Context(), login, key, hubclient.Route())
	if err == nil && newer {
		err = login.Save()
	}
	return hub, err
}

// withHub returns the function of a verb that uses the hub.
func withHub(run func(*cobra.Command, *hubclient.Client, []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("site") && c.Parent().Name() != "site" { // ignoring it could change the whole fleet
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

func saveLogin(f *charter.Fleet) error {
	return (&hubclient.Login{Fleet: f.Charter.Fleet, Documents: f.Documents}).Save()
}

func readFleetKey(path string) (*ecdsa.PrivateKey, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the fleet key: %w", err)
	}
	key, err := trust.ParseKey(text)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", path, err)
	}
	return key, nil
}

func createFleetKey(path string) (*ecdsa.PrivateKey, error) {
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	text, err := trust.EncodeKey(key)
	if err == nil {
		err = writeNew(path, text, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot write the fleet key: %w", err)
	}
	return key, nil
}

// signCharter signs the successor of a charter, and returns the fleet with it and with the given list of people.
func signCharter(next api.Charter, key *ecdsa.PrivateKey, people *api.SignedDocument) (*charter.Fleet, error) {
	serial := max(next.Version.Serial+1, time.Now().Unix())
	next.Fleet, next.Version = trust.ShowKey(&key.PublicKey), api.DocumentVersion{Charter: serial, Serial: serial}
	signed, err := charter.Sign(&next, key)
	if err != nil {
		return nil, err
	}
	return charter.Open(next.Fleet, api.FleetDocuments{Charter: signed, People: people})
}

func hubInitCommand() *cobra.Command {
	var keyFile, name, admin string
	var urls []string
	c := &cobra.Command{
		Use:   "init DIR",
		Short: "Create a fleet and the directory of its hub",
		Long: "Create a hub key and a charter in DIR, with you as the fleet's admin, and log in. Run it on your own " +
			"computer, and copy DIR to the hub's. The fleet key is created if its file does not exist. Keep it " +
			"offline: it is needed only to change the charter and to restore the hub.\n\n" +
			"With the key of the fleet that you are logged in to, it creates a hub that replaces a lost or stolen " +
			"one. Sites switch to it as soon as it responds at one of their URLs.",
		Example: "  roost hub init hub --name shops --url https://hub.example.org:8443 --fleet-key fleet.key",
		Args:    cli.Exact(1),
	}
	f := c.Flags()
	f.StringVar(&keyFile, "fleet-key", "", "file with the private fleet key")
	f.StringVar(&name, "name", "", "name of the fleet")
	f.StringSliceVar(&urls, "url", nil, "URL at which sites reach the hub; repeat it for alternatives")
	f.StringVar(&admin, "admin", "", "your name in the fleet (default: your user name)")
	c.MarkFlagRequired("fleet-key")
	c.RunE = func(c *cobra.Command, args []string) error {
		if directory.Exists(args[0]) {
			return fmt.Errorf("cannot create hub: %s already has one", args[0])
		}
		next, people, err := initialCharter(keyFile, admin)
		if err != nil {
			return err
		}
		if next.Name = cmp.Or(name, next.Name); len(urls) > 0 {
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
		f, err := createHub(args[0], keyFile, next, people)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "Created the hub of fleet %s. Move %s to a safe place offline.\n"+
			"Start the hub with:   roost hub serve %s\nOthers log in with:   roost hub login %s --fleet %s\n",
			f.Charter.Name, keyFile, args[0], f.Charter.URLs[0], f.Charter.Fleet)
		return err
	}
	return c
}

// initialCharter returns the charter of the user's fleet if the key is that fleet's, and otherwise that of a new one.
func initialCharter(keyFile, admin string) (next api.Charter, people *api.SignedDocument, err error) {
	if login, err := hubclient.Load(); err == nil {
		if key, err := readFleetKey(keyFile); err == nil && trust.ShowKey(&key.PublicKey) == login.Fleet {
			return charter.Content[api.Charter](login.Documents.Charter), login.Documents.People, nil
		}
		return next, nil, errors.New("cannot create hub: you are logged in to a fleet with another key; " +
			"for a second fleet, set XDG_CONFIG_HOME to another directory")
	} else if !errors.Is(err, hubclient.ErrNoLogin) {
		return next, nil, err
	}
	own, err := loadOrCreateKey()
	if err != nil {
		return next, nil, err
	}
	if current, err := user.Current(); admin == "" && err == nil && trust.IsOperatorName(current.Username) {
		admin = current.Username
	}
	next.Admins = []api.Person{{Name: cmp.Or(admin, "admin"), Key: trust.ShowKey(&own.PublicKey), Role: "admin"}}
	return next, nil, nil
}

func createHub(dir, keyFile string, next api.Charter, people *api.SignedDocument) (*charter.Fleet, error) {
	fleetKey, err := readFleetKey(keyFile)
	if errors.Is(err, fs.ErrNotExist) {
		fleetKey, err = createFleetKey(keyFile)
	}
	if err != nil {
		return nil, err
	}
	hubKey, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	next.HubKey = trust.ShowKey(&hubKey.PublicKey)
	f, err := signCharter(next, fleetKey, people)
	if err == nil {
		err = directory.Create(dir, directory.Identity{Key: hubKey, Charter: f.Documents.Charter})
	}
	if err != nil {
		return nil, err
	}
	return f, saveLogin(f)
}

func hubLoginCommand() *cobra.Command {
	var fleet string
	c := &cobra.Command{
		Use:   "login URL",
		Short: "Log in to the hub of a fleet",
		Long: "Download the fleet's charter, verify it against the public fleet key, and store it in place of any " +
			"other login. Get that key from an admin, not from the hub. The admin must also add your own key, " +
			"which roost operator key prints.",
		Args: cli.Exact(1),
	}
	c.Flags().StringVar(&fleet, "fleet", "", "public fleet key, as printed by roost hub charter")
	c.MarkFlagRequired("fleet")
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, err := trust.ReadKey(fleet); cmp.Or(err, charter.CheckURL(args[0])) != nil {
			return cli.Usage(c, cmp.Or(err, charter.CheckURL(args[0])))
		}
		signed, err := hubclient.Route().Charter(c.Context(), args[0])
		if err != nil {
			return err
		}
		documents := api.FleetDocuments{Charter: signed}
		f, err := charter.Open(fleet, documents)
		// Never return to older ones.
		if old, none := hubclient.Load(); err == nil && none == nil && old.Fleet == fleet {
			if f, err = charter.Open(fleet, old.Documents); err == nil {
				f, err = f.With(documents)
			}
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
			_, err := fmt.Fprintln(c.OutOrStdout(), cli.Printable(hub.Fleet.Charter.URLs[0]+ticket.Path))
			return err
		}),
	}
}

func hubCharterCommand() *cobra.Command {
	var keyFile string
	var urls, remove []string
	var add map[string]string
	c := &cobra.Command{
		Use:   "charter",
		Short: "Show or change the fleet's charter",
		Long: "Show the fleet key, the hub's URLs and the admins, or change them with the private fleet key. You must " +
			"be an admin before and after the change, because you sign the list of people again, and the " +
			"admissions that a removed admin has signed.\n\nTo move the hub, first add its new URL, and remove " +
			"the old one only when all sites have been connected since.",
		Example: "  roost hub charter\n  roost hub charter --fleet-key fleet.key --add-admin bob=roost-key-…",
		Args:    cli.Exact(0),
	}
	format, f := cli.OutputFlag(c), c.Flags()
	f.StringVar(&keyFile, "fleet-key", "", "file with the private fleet key")
	f.StringSliceVar(&urls, "url", nil, "replace the URLs of the hub; repeat it for alternatives")
	f.StringToStringVar(&add, "add-admin", nil, "add an admin, as NAME=KEY")
	f.StringSliceVar(&remove, "remove-admin", nil, "remove the admin with this name")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		if len(urls)+len(add)+len(remove) > 0 {
			if keyFile == "" {
				return cli.Usage(c, errors.New("a change of the charter needs --fleet-key"))
			}
			next, err := editCharter(hub.Fleet.Charter, urls, add, remove)
			if err == nil {
				err = replaceCharter(c, hub, next, keyFile)
			}
			if err != nil {
				return err
			}
		}
		shown := hub.Fleet.Charter
		t := cli.Table{Head: []string{"FIELD", "VALUE"}, Value: shown}
		t.Rows = [][]string{{"name", shown.Name}, {"fleet key", shown.Fleet}, {"hub key", shown.HubKey}}
		for _, base := range shown.URLs {
			t.Rows = append(t.Rows, []string{"URL", base})
		}
		for _, admin := range shown.Admins {
			t.Rows = append(t.Rows, []string{"admin", admin.Name + " " + admin.Key})
		}
		return t.Print(c.OutOrStdout(), *format)
	})
	return c
}

func editCharter(next api.Charter, urls []string, add map[string]string, remove []string) (api.Charter, error) {
	if len(urls) > 0 {
		if !slices.ContainsFunc(urls, func(base string) bool { return slices.Contains(next.URLs, base) }) {
			return next, errors.New("cannot replace all URLs at once: a mistake would cut every site off; keep one " +
				"of the present URLs, and remove it later")
		}
		next.URLs = urls
	}
	next.Admins = slices.Clone(next.Admins)
	for _, name := range remove {
		i := slices.IndexFunc(next.Admins, func(p api.Person) bool { return p.Name == name })
		if i < 0 {
			return next, fmt.Errorf("cannot remove admin %s: the charter has none of this name", name)
		}
		next.Admins = slices.Delete(next.Admins, i, i+1)
	}
	for name, key := range add {
		next.Admins = append(next.Admins, api.Person{Name: name, Key: key, Role: "admin"})
	}
	return next, nil
}

// replaceCharter signs again the admissions that the next charter would invalidate, and then publishes it. In that
// order, an interrupted command can be repeated.
func replaceCharter(c *cobra.Command, hub *hubclient.Client, next api.Charter, keyFile string) error {
	key, err := readFleetKey(keyFile)
	if err != nil {
		return err
	}
	if trust.ShowKey(&key.PublicKey) != next.Fleet {
		return fmt.Errorf("cannot use %s: it is the key of another fleet", keyFile)
	}
	isAdmin := func(key string) bool {
		return slices.ContainsFunc(next.Admins, func(p api.Person) bool { return p.Key == key })
	}
	if !isAdmin(trust.ShowKey(&hub.Key.PublicKey)) {
		return errors.New("cannot change the charter: you would not be an admin; let one who remains do it")
	}
	f, err := signCharter(next, key, hub.Fleet.Documents.People)
	if err != nil {
		return err
	}
	sites, err := listWithDocuments(c, hub, "")
	for i := 0; err == nil && i < len(sites); i++ {
		a, invalid := hub.Admission(&sites[i], sites[i].Name)
		if invalid == nil && !isAdmin(sites[i].Documents.Admission.Key) {
			fmt.Fprintf(c.ErrOrStderr(), "Signing the admission of site %s to group %s again.\n", a.Name, a.Group)
			_, err = hub.Admit(c.Context(), *a, a.Version)
		}
	}
	if err == nil {
		err = hub.Publish(c.Context(), f, hub.Fleet.People.People)
	}
	if err != nil {
		return err
	}
	return saveLogin(hub.Fleet)
}
