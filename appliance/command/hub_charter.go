package command

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

func hubCharterCommand() *cobra.Command {
	var keyFile string
	var urls, remove []string
	var add map[string]string
	c := &cobra.Command{
		Use:   "charter",
		Short: "Show or change the fleet's charter",
		Long: "Show the fleet key, the hub's URLs and the admins, or change them with the private fleet key. You must " +
			"be an admin before and after the change, because you sign the list of people again, and the " +
			"admissions that a removed admin has signed. Check them before you confirm, because that admin " +
			"or a stolen hub may have chosen them.\n\nTo move the hub, first add its new URL, and remove " +
			"the old one only when all sites have been connected since.",
		Example: "  roost hub charter\n  roost hub charter --fleet-key fleet.key --add-admin bob=roost-key-…",
		Args:    cli.Exact(0),
	}
	format, f := cli.OutputFlag(c), c.Flags()
	f.StringVar(&keyFile, "fleet-key", "", "file with the private fleet key")
	f.StringSliceVar(&urls, "url", nil, "replace the URLs of the hub; repeat it for alternatives")
	f.StringToStringVar(&add, "add-admin", nil, "add an admin, as NAME=KEY")
	f.StringSliceVar(&remove, "remove-admin", nil, "remove the admin with this name")
	force := f.Bool("force", false, "remove a URL although sites may have no other")
	yes := f.Bool("yes", false, "do not ask for confirmation")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		if len(urls)+len(add)+len(remove) > 0 {
			if keyFile == "" {
				return cli.Usage(c, errors.New("a change of the charter needs --fleet-key"))
			}
			next, err := editCharter(hub.Fleet.Charter, add, remove)
			if err == nil && len(urls) > 0 {
				next.URLs, err = urls, checkURLs(c, hub.Fleet, urls)
			}
			if err == nil && !*force && removesURL(hub.Fleet.Charter, next) {
				err = checkSitesFollow(c, hub)
			}
			if err == nil {
				err = replaceCharter(c, hub, next, keyFile, *yes)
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

func editCharter(next api.Charter, add map[string]string, remove []string) (api.Charter, error) {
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
func replaceCharter(c *cobra.Command, hub *hubclient.Client, next api.Charter, keyFile string, yes bool) error {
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
	f, err := signCharter(next, key, *hubclient.LoginOf(hub.Fleet))
	if err != nil {
		return err
	}
	sites, err := listWithDocuments(c, hub, "")
	if err != nil {
		return err
	}
	var admissions []api.Admission
	for _, site := range sites {
		if a, invalid := hub.Admission(&site, site.Name); invalid == nil && !isAdmin(site.Documents.Admission.Key) {
			admissions = append(admissions, *a)
		}
	}
	// An entry with the name or key of an admin is not shown, and would take effect when that admin is removed.
	people := slices.DeleteFunc(slices.Clone(hub.Fleet.People.People), func(p api.Person) bool {
		return clashes(p, hub.Fleet.Charter.Admins) || clashes(p, next.Admins)
	})
	if err := showSigned(c, next, people, admissions); err != nil {
		return err
	}
	fmt.Fprintln(c.ErrOrStderr(), "Correct a wrong entry first, with roost fleet person or roost site join.")
	if err := confirm(c, yes, "Sign all of this?"); err != nil {
		return err
	}
	for _, a := range admissions {
		if _, err := hub.Admit(c.Context(), a, a.Version); api.Conflict.In(err) {
			// The highest serial has no successor under the present charter, and must not prevent its signer's removal.
			fmt.Fprintf(c.ErrOrStderr(), "Warning: run roost site join for site %s: %s\n", a.Name,
				cli.Printable(err.Error()))
		} else if err != nil {
			return err
		}
	}
	if err := hub.Publish(c.Context(), f, people); err != nil {
		return err
	}
	return saveLogin(hub.Fleet)
}

// showSigned prints the URLs and admins of a charter, and the people and admissions that are signed with it.
func showSigned(c *cobra.Command, next api.Charter, people []api.Person, admissions []api.Admission) error {
	w := c.ErrOrStderr()
	fmt.Fprintf(w, "To be signed for fleet %s at %s:\n", next.Name, cli.Printable(strings.Join(next.URLs, ", ")))
	err := peopleTable(&charter.Fleet{Charter: next, People: api.People{People: people}}).Print(w, "wide")
	if err != nil || len(admissions) == 0 {
		return err
	}
	t := cli.Table{Head: []string{"SITE", "GROUP", "RETIRED CONTROLLERS", "ID"}}
	for _, a := range admissions {
		t.Rows = append(t.Rows, []string{a.Name, a.Group, fmt.Sprint(len(a.Retired)), a.Site})
	}
	return t.Print(w, "table")
}

// signCharter signs the successor of a charter, and returns the fleet with it and with the people of a login.
func signCharter(next api.Charter, key *ecdsa.PrivateKey, login hubclient.Login) (*charter.Fleet, error) {
	serial := max(next.Version.Serial+1, time.Now().Unix())
	next.Fleet, next.Version = trust.ShowKey(&key.PublicKey), api.DocumentVersion{Charter: serial, Serial: serial}
	signed, err := charter.Sign(&next, key)
	if err != nil {
		return nil, err
	}
	login.Fleet, login.Documents.Charter = next.Fleet, signed
	return login.Open()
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
