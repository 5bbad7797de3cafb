package command

import (
	"crypto/ecdsa"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/trust"
)

// newOperator holds the arguments of roost operator add.
type newOperator struct {
	name, role string
	key        string // the new operator's public key; if empty, a key pair is generated
	file       string // path of the context file to write; if empty, SITE-NAME.json
	rootKey    string // path of the root key; if empty, the caller must be an admin
	replace    bool
	yes        bool
}

func operatorAddCommand() *cobra.Command {
	var a newOperator
	add := &cobra.Command{
		Use:   "add NAME --role ROLE",
		Short: "Add an operator to the site, or change their role",
		Long: "Add an operator to the site, or change the role of an existing one. An admin has full access, " +
			"including managing operators; an operator manages hosts; a reader has read-only access. The command " +
			"writes a context file, which the new operator needs to connect to the site.\n\n" +
			"With --key, their private key never leaves their computer: they run roost operator key and send you " +
			"the public key, and the context file contains no secret. Without --key, the file contains a new " +
			"private key, so transfer it over a secure channel.\n\n" +
			"With --root-key, you need no admin key. Use this to recover a site whose only admin has lost their " +
			"key. The root key stays on this computer, and authorizes only adding, listing and removing " +
			"operators.\n\n" +
			"A lower role or a replaced key ends access, as a removal does. " + retirementHelp,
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
		"their public key, from roost operator key (default: generate a key pair)",
	)
	f.StringVar(&a.file, "file", "", "context file to write (default: SITE-NAME.json)")
	f.BoolVar(
		&a.replace,
		"replace",
		false,
		"give an existing operator of this name a new key and revoke the old one",
	)
	f.BoolVarP(&a.yes, "yes", "y", false, "do not ask for confirmation")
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
	existing, err := site.Operators(c.Context())
	if err != nil {
		return err
	}
	i := slices.IndexFunc(existing, func(o api.Operator) bool { return o.Name == a.name })
	if i >= 0 && (a.replace || api.RoleRank(a.role) < api.RoleRank(existing[i].Role)) {
		if err := confirmRetirement(c, &existing[i], a.yes); err != nil {
			return err
		}
	}
	if i >= 0 && a.key == "" && !a.replace {
		return changeRole(c, site, own.Site, existing[i], a.role)
	}
	theirs := &client.Context{Site: own.Site, URL: own.URL, Controllers: own.Controllers, Root: own.Root}
	publicKey, err := a.publicKey(theirs)
	if err != nil {
		return err
	}
	file, err := a.contextFile(own.Site)
	if err != nil {
		return err
	}
	o, err := site.SetOperator(
		c.Context(),
		api.Operator{
			Fingerprint: trust.Fingerprint(publicKey),
			Name:        a.name,
			Role:        a.role,
			Key:         trust.ShowKey(publicKey),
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
	a.printInstructions(c.OutOrStdout(), theirs, file)
	if a.replace && i >= 0 {
		fmt.Fprintln(c.OutOrStdout(), "Their previous key is revoked.")
		if !o.RetiresShared {
			o.Credentials = existing[i].Credentials
		}
	}
	printCredentials(c.OutOrStdout(), o)
	return nil
}

// publicKey returns the new operator's public key. If it generates the key pair, it stores the private key in their
// context.
func (a *newOperator) publicKey(theirs *client.Context) (*ecdsa.PublicKey, error) {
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

// contextFile returns the path to write the context to. For a recovery with the root key on a computer that has no
// context for the site, that is the default context path. Existing files are never overwritten.
func (a *newOperator) contextFile(site string) (string, error) {
	file := a.file
	if file == "" {
		file = site + "-" + a.name + ".json"
		if own, err := client.ContextPath(site); err == nil && a.rootKey != "" && missing(own) {
			file = own
		}
	}
	if !missing(file) {
		return "", fmt.Errorf(
			"cannot write context of %s: %s exists; remove it, or choose another file with --file",
			a.name,
			file,
		)
	}
	return file, nil
}

// printInstructions explains how to install the context file.
func (a *newOperator) printInstructions(w io.Writer, theirs *client.Context, file string) {
	fmt.Fprintf(w, "%s is now %s of site %s.\n", a.name, a.role, theirs.Site)
	defaultPath, err := client.ContextPath(theirs.Site)
	switch {
	case err == nil && file == defaultPath:
		fmt.Fprintf(w, "Their certificate and key are in %s, where roost finds them.\n", file)
		return
	case theirs.Key == "":
		fmt.Fprintf(w,
			"Send them %s, which contains no secret. On the computer that has their key, they run:\n", file)
	default:
		fmt.Fprintf(
			w,
			"Send them %s over a secure channel, because it contains their private key, then delete your "+
				"copy. They run:\n",
			file,
		)
	}
	fmt.Fprintf(w, "\n    install -D -m 600 %s ~/.config/roost/%s.json\n\n", filepath.Base(file), theirs.Site)
	if runtime.GOOS != "linux" {
		fmt.Fprintf(w, "On macOS they copy it there, and on Windows to %%LocalAppData%%\\roost\\%s.json.\n", theirs.Site)
	}
}

// changeRole changes an operator's role and keeps their key.
func changeRole(c *cobra.Command, site *client.Client, name string, o api.Operator, role string) error {
	if o.Role == role {
		fmt.Fprintf(c.OutOrStdout(), "%s is already %s of site %s; use --replace to give them a new key.\n",
			o.Name, role, name)
		return nil
	}
	updated, err := site.SetOperator(c.Context(), api.Operator{Fingerprint: o.Fingerprint, Name: o.Name, Role: role})
	if err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "%s was %s and is now %s of site %s, with the same key.\n", o.Name, o.Role, role, name)
	printCredentials(c.OutOrStdout(), updated)
	return nil
}
