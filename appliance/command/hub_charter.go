package command

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// charterChange holds the flags of roost hub charter.
type charterChange struct {
	keyFile, newKeyFile, spareKeyFile string
	urls, remove, adopt               []string
	addRecovery, removeRecovery       []string
	add                               map[string]string
	force, yes                        bool
}

func hubCharterCommand() *cobra.Command {
	var change charterChange
	c := &cobra.Command{
		Use:   "charter",
		Short: "Show or change the fleet's charter",
		Long: "Show the fleet key, the hub's URLs and the admins, or change them with the private fleet key. You must " +
			"be an admin after the change, because you sign the list of people again, and the admissions that a " +
			"removed admin has signed. Check them before you confirm, because that admin or a stolen hub may " +
			"have chosen them.\n\nTo move the hub, first add its new URL, and remove the old one when all sites " +
			"have that charter.\n\nA spare key can be used in place of a lost fleet key, which it then replaces. " +
			"Replacing the fleet key also revokes the spare key. Sites need Roost 0.4 or later to follow.",
		Example: "  roost hub charter\n  roost hub charter --fleet-key fleet.key --add-admin bob=roost-key-…\n" +
			"  roost hub charter --fleet-key fleet.key --new-fleet-key next.key --spare-key spare.key",
		Args: cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	f := c.Flags()
	f.StringVar(&change.keyFile, "fleet-key", "", "file with the private fleet key, or with the spare key")
	f.StringSliceVar(&change.urls, "url", nil, "replace the URLs of the hub; repeat it for alternatives")
	f.StringToStringVar(&change.add, "add-admin", nil, "add an admin, as NAME=KEY")
	f.StringSliceVar(&change.remove, "remove-admin", nil, "remove the admin with this name")
	f.StringVar(&change.newKeyFile, "new-fleet-key", "", "replace the fleet key by the one in this file, or a new one")
	f.StringVar(&change.spareKeyFile, "spare-key", "", "make the key in this file, or a new one, the spare key")
	f.StringArrayVar(&change.addRecovery, "add-recovery-key", nil,
		"let the key in this `file`, or a new one, open the sites' root keys")
	f.StringSliceVar(&change.removeRecovery, "remove-recovery-key", nil,
		"remove a recovery `key`, by its file or public key")
	f.StringSliceVar(&change.adopt, "adopt", nil,
		"sign the people and admissions again that a former admin has signed with this public `key`")
	f.BoolVar(&change.force, "force", false, "remove a URL although sites may have no other")
	f.BoolVar(&change.yes, "yes", false, "do not ask for confirmation")
	c.RunE = func(c *cobra.Command, args []string) error {
		if change.changesCharter() {
			if change.keyFile == "" {
				return cli.Usage(c, errors.New("a change of the charter needs --fleet-key"))
			}
			if done, err := change.fromOutside(c); err != nil {
				return err
			} else if done {
				change = charterChange{adopt: change.adopt, yes: change.yes}
			}
		}
		return withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
			if err := change.run(c, hub); err != nil {
				return err
			}
			return showCharter(c, hub, *format)
		})(c, args)
	}
	return c
}

func (h *charterChange) changesCharter() bool {
	return len(h.urls)+len(h.add)+len(h.remove)+len(h.addRecovery)+len(h.removeRecovery) > 0 ||
		h.newKeyFile != "" || h.spareKeyFile != ""
}

// fromOutside publishes the charter if the caller is not an admin yet, as after the loss of the only admin's key. It
// reports whether it has. The documents of the previous admins are then still to be adopted.
func (h *charterChange) fromOutside(c *cobra.Command) (done bool, err error) {
	hub, err := connectUnlisted(c)
	if err != nil {
		return false, err
	}
	defer hub.Close()
	present := hub.Fleet.Charter
	if charter.IsAdmin(present, trust.ShowKey(&hub.Key.PublicKey)) {
		return false, nil
	}
	if len(h.urls) > 0 {
		return false, errors.New("cannot change the URLs: you are not an admin; first add yourself with --add-admin")
	}
	next, keys, err := h.edit(c, hub)
	if err == nil {
		err = showSigned(c, next, nil, nil)
	}
	if err == nil {
		announceFleetRetirement(c, hub.Fleet, next, hub.Fleet.People.People)
		err = cli.Confirm(c, h.yes, "Sign this charter?")
	}
	if err != nil {
		return false, err
	}
	f, err := keys.sign(next, hub.Fleet)
	if err != nil {
		return false, err
	}
	if err := hub.Do(c.Context(), http.MethodPut, "/charter", f.Documents.Charter, nil); err != nil {
		return false, err
	}
	for _, admin := range present.Admins {
		h.adopt = append(h.adopt, admin.Key)
	}
	return true, saveLogin(f)
}

// run signs again what the next charter would invalidate, and then publishes it. In that order, an interrupted command
// can be repeated.
func (h *charterChange) run(c *cobra.Command, hub *hubclient.Client) (err error) {
	if !h.changesCharter() && len(h.adopt) == 0 {
		return nil
	}
	next := hub.Fleet.Charter
	keys := (*fleetKeys)(nil)
	if h.changesCharter() {
		next, keys, err = h.edit(c, hub)
		if err != nil {
			return err
		}
	}
	signed, err := findSigned(c, hub, next, h.adopt)
	if err != nil {
		return err
	}
	if err := showSigned(c, next, signed.people, signed.admissions); err != nil {
		return err
	}
	signed.warnOfVoid(c)
	announceFleetRetirement(c, hub.Fleet, next, signed.people)
	fmt.Fprintln(c.ErrOrStderr(), "Correct a wrong entry with roost fleet person or roost site join.")
	if err := cli.Confirm(c, h.yes, "Sign all of this?"); err != nil {
		return err
	}
	f := hub.Fleet
	if keys != nil {
		f, err = keys.sign(next, hub.Fleet)
		if err != nil {
			return err
		}
	}
	if err := signed.signAgain(c, hub, f); err != nil {
		return err
	}
	return saveLogin(hub.Fleet)
}

// edit returns the next charter, and the keys for it.
func (h *charterChange) edit(c *cobra.Command, hub *hubclient.Client) (next api.Charter, keys *fleetKeys, err error) {
	next, err = editCharter(hub.Fleet.Charter, h.add, h.remove)
	if err != nil {
		return next, nil, err
	}
	keys, err = readFleetKeys(c, &next, h.keyFile, h.newKeyFile, h.spareKeyFile)
	if err != nil {
		return next, nil, err
	}
	if own := trust.ShowKey(&hub.Key.PublicKey); !charter.IsAdmin(next, own) {
		return next, nil, fmt.Errorf("cannot change the charter: you would not be an admin; let one who remains do "+
			"it, or add --add-admin NAME=%s", own)
	}
	if err := editRecoveryKeys(c, hub, &next, h.addRecovery, h.removeRecovery); err != nil {
		return next, nil, err
	}
	if len(h.urls) > 0 {
		next.URLs = h.urls
		err = checkURLs(c, hub.Fleet, h.urls)
	}
	if err == nil && !h.force && removesURL(hub.Fleet.Charter, next) {
		err = checkSitesFollow(c, hub)
	}
	return next, keys, err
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

// showCharter prints the charter. As a table, it also shows what needs an admin's attention.
func showCharter(c *cobra.Command, hub *hubclient.Client, format string) error {
	shown := hub.Fleet.Charter
	t := cli.Table{Head: []string{"FIELD", "VALUE"}, Value: shown}
	t.Rows = [][]string{
		{"name", shown.Name}, {"fleet key", shown.Fleet}, {"spare key", dash(hub.Fleet.Spare)},
		{"hub key", shown.HubKey},
	}
	for _, key := range shown.RecoveryKeys {
		t.Rows = append(t.Rows, []string{"recovery key", key})
	}
	for _, base := range shown.URLs {
		t.Rows = append(t.Rows, []string{"URL", base})
	}
	for _, admin := range shown.Admins {
		t.Rows = append(t.Rows, []string{"admin", admin.Name + " " + admin.Key})
	}
	t.Rows = append(t.Rows, []string{"serial", strconv.FormatInt(shown.Version.Serial, 10)})
	if format != "table" || !charter.IsAdmin(shown, trust.ShowKey(&hub.Key.PublicKey)) {
		return t.Print(c.OutOrStdout(), format)
	}
	signed, err := findSigned(c, hub, shown, nil)
	if err != nil {
		return err
	}
	if behind := sitesBehind(hub, signed.sites); len(behind) > 0 {
		t.Rows = append(t.Rows, []string{"not yet at", display.SomeNames(behind)})
	}
	signed.warnOfVoid(c)
	warnOfSingleKeys(c, hub.Fleet)
	return t.Print(c.OutOrStdout(), format)
}

// warnOfSingleKeys names the keys whose loss nobody else could make up for.
func warnOfSingleKeys(c *cobra.Command, f *charter.Fleet) {
	if len(f.Charter.Admins) == 1 {
		fmt.Fprintln(c.ErrOrStderr(), "Warning: the fleet has one admin; add another with roost hub charter --add-admin.")
	}
	if f.Spare == "" {
		fmt.Fprintln(c.ErrOrStderr(), "Warning: a lost fleet key would force all sites into a new fleet; create a "+
			"spare one with roost hub charter --spare-key.")
	}
}

// signCharter signs the successor of a charter, and returns the fleet with it and with the people of a login.
func signCharter(next api.Charter, key *ecdsa.PrivateKey, login hubclient.Login) (*charter.Fleet, error) {
	serial := max(next.Version.Serial+1, time.Now().Unix())
	next.Fleet = trust.ShowKey(&key.PublicKey)
	next.Version = api.DocumentVersion{Charter: serial, Serial: serial}
	signed, err := charter.Sign(&next, key)
	if err != nil {
		return nil, err
	}
	login.Fleet = next.Fleet
	login.Documents.Charter = signed
	return login.Open()
}
