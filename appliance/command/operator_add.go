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
	vms        []string // names or UUIDs of the only VMs that they may use
	until      endDate
	key        string // the new operator's public key; if empty, a key pair is generated
	file       string // path of the context file to write; if empty, SITE-NAME.json
	rootKey    string // path of the root key; if empty, the caller must be an admin
	replace    bool
	yes        bool
}

func operatorAddCommand() *cobra.Command {
	var a newOperator
	add := &cobra.Command{
		Use:   "add NAME (--role ROLE | --vm VM)",
		Short: "Add an operator to the site, or change their role",
		Long: "Add an operator to the site, or change the role of an existing one. An admin has full access, " +
			"including managing operators; an operator manages hosts; a reader has read-only access. The command " +
			"writes a context file, which the new operator needs to connect to the site.\n\n" +
			"With --vm, they get the role vm-operator: they see only those VMs, and may use their screens, serial " +
			"logs, power and tunnels. It replaces their present VMs. A later VM with the same name is not included, " +
			"and neither is one that is restored as a new VM.\n\n" + endDateHelp + "\n\n" +
			"With --key, their private key never leaves their computer: they run roost operator key and send you " +
			"the public key, and the context file contains no secret. Without --key, the file contains a new " +
			"private key, so transfer it over a secure channel.\n\n" +
			"With --root-key, you need no admin key. Use this to recover a site whose only admin has lost their " +
			"key. The root key stays on this computer, and authorizes only adding, listing and removing " +
			"operators.\n\n" +
			"A lower role, a first end date or a replaced key ends access, as a removal does. " + retirementHelp,
		Example: "  roost operator add bob --role operator --key roost-key-A3r…\n" +
			"  roost operator add eve --role reader --file eve.json\n" +
			"  roost operator add carl --vm till --until 2027-01-31 --key roost-key-A3r…\n" +
			"  roost operator add ann --role admin --replace --root-key mysite/root.key",
		Args: cli.Exact(1),
	}
	f := add.Flags()
	f.StringVar(&a.role, "role", "", "admin, operator or reader")
	f.StringArrayVar(&a.vms, "vm", nil, "limit their access to this VM; repeat it for several")
	a.until.define(add)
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
	cli.Offer(add, "vm", completeVMs)
	add.MarkFlagsOneRequired("role", "vm", "until")
	add.MarkFlagsMutuallyExclusive("vm", "root-key")
	add.RunE = func(c *cobra.Command, args []string) error {
		a.name = args[0]
		role, err := roleOfFlags(a.role, a.vms)
		if err != nil {
			return cli.Usage(c, err)
		}
		a.role = role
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
	var present api.Rights
	if i >= 0 {
		present = existing[i].Rights()
	}
	want, err := a.request(c, site, present)
	if err != nil {
		return err
	}
	if i >= 0 && (a.replace || !want.Rights().Includes(present)) {
		if err := confirmRetirement(c, &existing[i], a.yes); err != nil {
			return err
		}
	}
	if i >= 0 && a.key == "" && !a.replace {
		return changeRole(c, site, own.Site, existing[i], want)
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
	want.Fingerprint = trust.Fingerprint(publicKey)
	want.Key = trust.ShowKey(publicKey)
	want.Replace = a.replace
	o, err := site.SetOperator(c.Context(), want)
	if err != nil {
		return err
	}
	theirs.Certificate = o.Certificate
	if err := theirs.Save(file); err != nil {
		return fmt.Errorf("%s is now %s, but: %w; to write the file again, repeat the command with --replace",
			a.name, o.Role, err)
	}
	fmt.Fprintf(c.OutOrStdout(), "%s is now %s.\n", a.name, describeRights(o.Rights(), own.Site))
	printInstructions(c.OutOrStdout(), theirs, file)
	if a.replace && i >= 0 {
		fmt.Fprintln(c.OutOrStdout(), "Their previous key is revoked.")
		if !o.RetiresShared {
			o.Credentials = existing[i].Credentials
		}
	}
	printCredentials(c.OutOrStdout(), o)
	return nil
}

// request returns the operator with the rights that the flags select. present is zero for a new operator.
func (a *newOperator) request(c *cobra.Command, site *client.Client, present api.Rights) (api.Operator, error) {
	want := api.Operator{Name: a.name, Role: a.role, Until: a.until.or(present.Until)}
	want.Permanent = want.Until.IsZero() && !present.Until.IsZero()
	if a.role == "" {
		if present.Role == "" {
			return want, cli.Usage(c, fmt.Errorf("cannot add %s: a new operator needs --role or --vm", a.name))
		}
		want.Role = present.Role
		want.VMs = present.VMs
	}
	for _, ref := range a.vms {
		vm, err := findGrantedVM(c.Context(), site, ref)
		if err != nil {
			return want, err
		}
		want.VMs = append(want.VMs, vm)
	}
	return want, checkRights(a.name, want.Rights())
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
func printInstructions(w io.Writer, theirs *client.Context, file string) {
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

// changeRole changes an operator's rights and keeps their key.
func changeRole(c *cobra.Command, site *client.Client, name string, o, want api.Operator) error {
	if o.Rights().Encode() == want.Rights().Encode() {
		fmt.Fprintf(c.OutOrStdout(), "%s is already %s; use --replace to give them a new key.\n",
			o.Name, describeRights(o.Rights(), name))
		return nil
	}
	want.Fingerprint = o.Fingerprint
	updated, err := site.SetOperator(c.Context(), want)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "%s was %s and is now %s, with the same key.\n",
		o.Name, describeRights(o.Rights(), ""), describeRights(updated.Rights(), name))
	if updated.Ended {
		fmt.Fprintln(c.OutOrStdout(), "That end date has passed; extend it with --until.")
	}
	printCredentials(c.OutOrStdout(), updated)
	return nil
}
