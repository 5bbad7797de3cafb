package command

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/client"
	"roost/appliance/trust"
)

// Operator returns the verbs that manage who may use a site.
func Operator() *cobra.Command {
	return Noun(
		"operator",
		"Manage who may use a site: admins, operators and readers",
		operatorList(),
		operatorAdd(),
		operatorRenew(),
		operatorRemove(),
		operatorKey(),
	)
}

func operatorList() *cobra.Command {
	list := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the site's operators and their roles",
		Args:    Exact(0),
	}
	format := OutputFlag(list)
	var rootKey string
	defineRootKey(list, &rootKey)
	all := allSitesFlag(list)
	list.MarkFlagsMutuallyExclusive("root-key", allSites)
	list.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			read := func(ctx context.Context, site *client.Client) ([]api.Operator, error) {
				return site.Operators(ctx)
			}
			return atEverySite(c, *format, operatorTable, read)
		}
		_, site, err := administer(c, rootKey)
		if err != nil {
			return err
		}
		defer site.Close()
		operators, err := site.Operators(c.Context())
		if err != nil {
			return err
		}
		return operatorTable(operators).Print(c.OutOrStdout(), *format)
	}
	return list
}

func operatorTable(operators []api.Operator) Table {
	t := Table{Head: []string{"NAME", "ROLE", "KEY", "ADDED", "BY", "CERTIFICATE ENDS"}, Value: operators}
	for _, o := range operators {
		t.Rows = append(
			t.Rows,
			[]string{o.Name, o.Role, short(o.Fingerprint.Hex()), day(o.Added), dash(o.By), day(o.Expires)},
		)
	}
	return t
}

func day(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.DateOnly)
}

func operatorRemove() *cobra.Command {
	var rootKey string
	remove := &cobra.Command{
		Use:     "remove OPERATOR",
		Aliases: []string{"rm"},
		Short:   "Revoke an operator's access and close their connections",
		Long: "Revoke an operator's access and close their connections. OPERATOR is a name, or the first digits of a\n" +
			"key. Credentials that they got for the site's components stay valid until they expire; the command lists them.\n" +
			"The last admin cannot be removed.",
		Args:              Exact(1),
		ValidArgsFunction: first(operators),
	}
	defineRootKey(remove, &rootKey)
	remove.RunE = func(c *cobra.Command, args []string) error {
		own, site, err := administer(c, rootKey)
		if err != nil {
			return err
		}
		defer site.Close()
		there, err := site.Operators(c.Context())
		if err != nil {
			return err
		}
		o, err := findOperator(there, args[0])
		if err != nil {
			return err
		}
		if o, err = site.RemoveOperator(c.Context(), o.Fingerprint); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "%s no longer has access to site %s.\n", o.Name, own.Site)
		tellRest(c.OutOrStdout(), o)
		return nil
	}
	return remove
}

func findOperator(there []api.Operator, name string) (found *api.Operator, err error) {
	for i, o := range there {
		byKey := string(o.Fingerprint) == name || len(name) >= 8 && strings.HasPrefix(o.Fingerprint.Hex(), name)
		if o.Name != name && !byKey {
			continue
		}
		if found != nil {
			return nil, fmt.Errorf(
				"%q matches two operators, %s and %s; name one by its key",
				name,
				short(found.Fingerprint.Hex()),
				short(o.Fingerprint.Hex()),
			)
		}
		found = &there[i]
	}
	if found == nil {
		return nil, fmt.Errorf("cannot find operator %q; roost operator list shows all", name)
	}
	return found, nil
}

// tellRest lists the credentials that an operator can still use after their access was revoked or reduced.
func tellRest(w io.Writer, o *api.Operator) {
	for i, held := range o.Credentials {
		if i == 0 {
			fmt.Fprintln(w, "Credentials that they already have for the site's components stay valid:")
		}
		end := "without expiry: all operators of a role share these keys"
		if !held.Expires.IsZero() {
			end = "until " + held.Expires.Local().Format("2006-01-02 15:04")
		}
		fmt.Fprintf(w, "  %s, issued on %s, %s\n", held.Component, day(held.Issued), end)
	}
	if o.Added.IsZero() {
		fmt.Fprintln(w, "For earlier credentials, see \"issue certificates\" in roost audit.")
	}
}

func operatorRenew() *cobra.Command {
	return &cobra.Command{
		Use:   "renew",
		Short: "Renew your certificate for the site",
		Long: "Renew your certificate for the site, with the same key, and replace the old certificate. This also works\n" +
			"after it has expired.",
		Args: Exact(0),
		RunE: func(c *cobra.Command, _ []string) error {
			name, err := c.Flags().GetString("site")
			if err != nil {
				return err
			}
			own, path, err := client.Load(name)
			if err != nil {
				return err
			}
			site, err := own.Client()
			if err != nil {
				return err
			}
			defer site.Close()
			if own.Certificate, err = site.RenewOperator(c.Context()); err != nil {
				return err
			}
			if err := own.Save(path); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "Your certificate for site %s is valid until %s.\n",
				own.Site, day(own.Expires()))
			return nil
		},
	}
}

func operatorKey() *cobra.Command {
	return &cobra.Command{
		Use:   "key",
		Short: "Print your public key, for an admin who adds you to a site",
		Long: "Print your public key, for an admin who adds you to a site with roost operator add --key. If you have no\n" +
			"key, one is made; it serves for all sites. The private key stays on this computer.",
		Args: Exact(0),
		RunE: func(c *cobra.Command, _ []string) error {
			key, err := ownKey()
			if err != nil {
				return err
			}
			word := trust.ShowKey(&key.PublicKey)
			fmt.Fprintln(c.OutOrStdout(), word)
			fmt.Fprintf(
				c.ErrOrStderr(),
				"Send this to an admin of the site, who runs: roost operator add YOUR-NAME --role ROLE --key %s\n",
				word,
			)
			return nil
		},
	}
}

// ownKey reads the user's key, or makes one.
func ownKey() (*ecdsa.PrivateKey, error) {
	path, err := client.KeyPath()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err == nil {
		key, err := trust.ParseKey(text)
		if err != nil {
			return nil, fmt.Errorf("cannot use %s: %w", path, err)
		}
		return key, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read your key: %w", err)
	}
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	if text, err = trust.EncodeKey(key); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("cannot write your key: %w", err)
	}
	if err := writeNew(path, text, 0o600); err != nil {
		return nil, fmt.Errorf("cannot write your key: %w", err)
	}
	return key, nil
}

// administer connects to the site to manage its operators, either as the user or with the root key in a file.
func administer(c *cobra.Command, rootKey string) (*client.Context, *client.Client, error) {
	if rootKey == "" {
		return open(c)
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

// operators completes the names of the site's operators.
func operators(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return ofSite(c, func(ctx context.Context, site *client.Client) (names []string, err error) {
		operators, err := site.Operators(ctx)
		for _, o := range operators {
			names = append(names, cobra.CompletionWithDesc(o.Name, o.Role))
		}
		return names, err
	}), cobra.ShellCompDirectiveNoFileComp
}

// warnBefore is how long before a certificate expires its holder is warned.
const warnBefore = 60 * 24 * time.Hour

// ending returns a warning if the certificate has expired or expires soon, else an empty text.
func ending(own *client.Context, site string, now time.Time) string {
	end := own.Expires()
	if end.IsZero() || now.Before(end.Add(-warnBefore)) {
		return ""
	}
	renew := "roost operator renew"
	if site != "" {
		renew += " --site " + site
	}
	if now.Before(end) {
		return fmt.Sprintf("warning: your certificate for site %s expires on %s; renew it with: %s",
			own.Site, day(end), renew)
	}
	return fmt.Sprintf(
		"warning: your certificate for site %s expired on %s; the site still accepts it; renew it with: %s",
		own.Site,
		day(end),
		renew,
	)
}
