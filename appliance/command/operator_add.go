package command

import (
	"crypto/ecdsa"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/trust"
)

// newOperator holds the arguments of roost operator add.
type newOperator struct {
	name, role string
	key        string // public key that the new operator made; empty: make one here
	file       string // where their context is written; empty: SITE-NAME.json
	rootKey    string // file; empty: the caller is an admin
	replace    bool
}

func operatorAddCommand() *cobra.Command {
	var a newOperator
	add := &cobra.Command{
		Use:   "add NAME --role ROLE",
		Short: "Add an operator to the site, or change their role",
		Long: "Add an operator to the site, or change the role of an existing one. An admin may do everything, including\n" +
			"this; an operator runs machines; a reader has read-only access. The command writes a file with all that\n" +
			"they need to reach the site.\n\n" +
			"With --key, their private key never leaves their computer: they run roost operator key and send you the\n" +
			"public key that it prints; the file that you return holds no secret. Without --key, the file holds a new\n" +
			"private key: hand it over where nobody else can read it.\n\n" +
			"With --root-key, no admin's key is needed: this recovers a site whose only admin lost theirs. The site's\n" +
			"root key stays on this computer, and authorizes only adding, listing and removing operators.",
		Example: "  roost operator add bob --role operator --key roost-key-A3r…\n" +
			"  roost operator add eve --role reader --file eve.json\n" +
			"  roost operator add ann --role admin --replace --root-key mysite/root.key",
		Args: cli.Exact(1),
	}
	f := add.Flags()
	f.StringVar(&a.role, "role", "", "admin, operator or reader (required)")
	f.StringVar(
		&a.key,
		"key",
		"",
		"their public key, as printed by roost operator key on their computer; when empty, a new key is made here",
	)
	f.StringVar(&a.file, "file", "", "write their context to this file; SITE-NAME.json when empty")
	f.BoolVar(
		&a.replace,
		"replace",
		false,
		"give an existing operator of this name a new key and revoke the old one",
	)
	defineRootKey(add, &a.rootKey)
	cli.Restrict(add, "role", "admin", "operator", "reader")
	if err := add.MarkFlagRequired("role"); err != nil {
		panic(err) // the flag is defined above
	}
	add.RunE = func(c *cobra.Command, args []string) error {
		a.name = args[0]
		return a.run(c)
	}
	return add
}

func (a *newOperator) run(c *cobra.Command) error {
	own, site, err := connectAsAdmin(c, a.rootKey)
	if err != nil {
		return err
	}
	defer site.Close()
	there, err := site.Operators(c.Context())
	if err != nil {
		return err
	}
	i := slices.IndexFunc(there, func(o api.Operator) bool { return o.Name == a.name })
	if i >= 0 && a.key == "" && !a.replace {
		return changeRole(c, site, own.Site, there[i], a.role)
	}
	theirs := &client.Context{Site: own.Site, URL: own.URL, Controllers: own.Controllers, Root: own.Root}
	public, err := a.public(theirs)
	if err != nil {
		return err
	}
	file, err := a.target(own.Site)
	if err != nil {
		return err
	}
	o, err := site.SetOperator(
		c.Context(),
		api.Operator{
			Fingerprint: trust.Fingerprint(public),
			Name:        a.name,
			Role:        a.role,
			Key:         trust.ShowKey(public),
			Replace:     a.replace,
		},
	)
	if err != nil {
		return err
	}
	theirs.Certificate = o.Certificate
	if err := theirs.Save(file); err != nil {
		return fmt.Errorf("%s is now %s, but: %w; to write the file again, repeat the command with --replace",
			a.name, a.role, err)
	}
	a.explain(c.OutOrStdout(), theirs, file)
	if a.replace && i >= 0 {
		fmt.Fprintln(c.OutOrStdout(), "Their previous key is revoked.")
		printCredentials(c.OutOrStdout(), &there[i])
	}
	return nil
}

// public returns the new operator's public key. If it makes the key pair, the private key goes into their context.
func (a *newOperator) public(theirs *client.Context) (*ecdsa.PublicKey, error) {
	if a.key != "" {
		return trust.ReadKey(a.key)
	}
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	text, err := trust.EncodeKey(key)
	theirs.Key = string(text)
	return &key.PublicKey, err
}

// target returns the file to write the context to. After a recovery with the root key, on a computer that does not
// know the site, that is the place where roost looks for contexts. Existing files are never overwritten.
func (a *newOperator) target(site string) (string, error) {
	file := a.file
	if file == "" {
		file = site + "-" + a.name + ".json"
		if own, err := client.ContextPath(site); err == nil && a.rootKey != "" && missing(own) {
			file = own
		}
	}
	if !missing(file) {
		return "", fmt.Errorf(
			"cannot write context of %s: %s exists; remove it, or name another file with --file",
			a.name,
			file,
		)
	}
	return file, nil
}

// explain prints what to do with the context.
func (a *newOperator) explain(w io.Writer, theirs *client.Context, file string) {
	fmt.Fprintf(w, "%s is now %s of site %s.\n", a.name, a.role, theirs.Site)
	place, err := client.ContextPath(theirs.Site)
	switch {
	case err == nil && file == place:
		fmt.Fprintf(w, "Their certificate and key are in %s, where roost finds them.\n", file)
		return
	case theirs.Key == "":
		fmt.Fprintf(w, "Send them %s, which holds no secret. On the computer with their key, they run:\n", file)
	default:
		fmt.Fprintf(
			w,
			"Hand them %s where nobody else can read it, because it holds their private key, then delete it here. They run:\n",
			file,
		)
	}
	fmt.Fprintf(w, "\n    install -D -m 600 %s ~/.config/roost/%s.json\n\n", filepath.Base(file), theirs.Site)
}

// changeRole changes an operator's role and keeps their key.
func changeRole(c *cobra.Command, site *client.Client, name string, o api.Operator, role string) error {
	if o.Role == role {
		fmt.Fprintf(c.OutOrStdout(), "%s is already %s of site %s; use --replace to give them a new key.\n",
			o.Name, role, name)
		return nil
	}
	now, err := site.SetOperator(c.Context(), api.Operator{Fingerprint: o.Fingerprint, Name: o.Name, Role: role})
	if err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "%s was %s and is now %s of site %s, with the same key.\n", o.Name, o.Role, role, name)
	printCredentials(c.OutOrStdout(), now)
	return nil
}
