package command

import (
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/ledger"
	"roost/appliance/command/rootkey"
	"roost/appliance/setup"
	"roost/appliance/trust"
	"roost/images/charset"
)

// rootFlags name the root key of a site: its file, or the key with which the fleet's copy is encrypted.
type rootFlags struct{ rootKey, recoveryKey string }

func (r *rootFlags) define(c *cobra.Command) {
	c.Flags().StringVar(&r.rootKey, "root-key", "", "file with the site's root key")
	c.Flags().StringVar(&r.recoveryKey, "recovery-key", "",
		"file with the fleet's recovery key, which opens the root key that the fleet keeps")
	c.MarkFlagsMutuallyExclusive("root-key", "recovery-key")
}

func (r *rootFlags) given() bool { return r.rootKey != "" || r.recoveryKey != "" }

// context returns the context of the site. The site file next to a root key serves on a computer that has none.
func (r *rootFlags) context(c *cobra.Command) (*client.Context, error) {
	name, _ := c.Flags().GetString("site") // it is a global flag
	own, err := loadContext(c, name)
	if err != nil && r.rootKey != "" && !strings.HasPrefix(siteName(name), "hub:") {
		return rootkey.Context(c, name, r.rootKey)
	}
	return own, err
}

// open returns the verified root key of a site.
func (r *rootFlags) open(c *cobra.Command, own *client.Context) (*ecdsa.PrivateKey, error) {
	s := &ledger.Site{Admission: &api.Admission{}}
	if r.rootKey == "" {
		hub, err := connectHub(c)
		if err != nil {
			return nil, fmt.Errorf("%w\n--recovery-key takes the fleet's key; a host's own is for "+
				"roost host recover --key-file", err)
		}
		defer hub.Close()
		s, err = ledger.Find(c.Context(), hub, own.Site)
		if err != nil {
			return nil, err
		}
	}
	s.Name = own.Site
	s.Root = own.Root
	_, key, err := s.OpenRoot(c, r.rootKey, r.recoveryKey)
	return key, err
}

func hostRecoveryKeyCommand() *cobra.Command {
	var token, rootKey string
	c := &cobra.Command{
		Use: "recovery-key HOST", Short: "Print the recovery key of a host's state partition",
		Long: "Print the LUKS passphrase of a host's state partition, for a safe or for reading its disk in another " +
			"computer. The site audits this. With --token, no site is needed.",
		Example: "  roost host recovery-key worker-0\n" +
			"  roost host recovery-key worker-0 --token token.json --root-key root.key",
		Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.WideFlag(c)
	c.Flags().StringVar(&token, "token", "", "file with the output of cryptsetup token export --token-id 31")
	c.Flags().StringVar(&rootKey, "root-key", "", "file with the site's root key, which decrypts that token")
	c.MarkFlagsRequiredTogether("token", "root-key")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var keys *api.RecoveryKeys
		var site *client.Client
		if token != "" {
			keys, err = openToken(c, token, rootKey, args[0])
		} else {
			site, err = connect(c)
			if err == nil {
				keys, err = site.RecoveryKeys(c.Context(), args[0])
			}
		}
		if err != nil {
			return err
		}
		if *format == "json" || *format == "yaml" {
			return cli.Table{Value: keys}.Print(c.OutOrStdout(), *format)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s\n%s %s\n", cli.Printable(strings.Join(keys.Keys, "\n")),
			fingerprintLabel, setup.Fingerprint(keys.Identity))
		return err
	}
	return c
}

// readKeyFile returns the text in the first megabyte of a file.
func readKeyFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, 1<<20))
	return string(charset.Decode(text)), err
}

func openToken(c *cobra.Command, path, rootKey, name string) (*api.RecoveryKeys, error) {
	root, _, err := rootkey.Read(c, rootKey)
	if err != nil {
		return nil, err
	}
	text, err := readKeyFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the token: %w", err)
	}
	var token struct{ Record struct{ Escrow []byte } }
	if json.Unmarshal([]byte(text), &token) != nil || token.Record.Escrow == nil {
		return nil, errors.New("cannot read the token: want the output of cryptsetup token export --token-id 31 " +
			"PARTITION, saved as UTF-8")
	}
	escrow, err := trust.OpenEscrow(token.Record.Escrow, root)
	if err == nil && escrow.Name != name {
		return nil, fmt.Errorf("cannot use the token: it is that of host %q", escrow.Name)
	}
	return &escrow.RecoveryKeys, err
}

// readRecoveryKeys returns the keys in a file, and the fingerprint if it has one.
func readRecoveryKeys(path string) (keys []string, fingerprint string, err error) {
	text, err := readKeyFile(path)
	if err != nil {
		return nil, "", fmt.Errorf("cannot read the recovery key: %w", err)
	}
	keys = regexp.MustCompile(`\b([a-z]{8}-){7}[a-z]{8}\b`).FindAllString(strings.ToLower(text), 3)
	if len(keys) == 0 || len(keys) > 2 {
		return nil, "", fmt.Errorf("cannot use %s: want the key of one host, eight groups of eight letters with "+
			"hyphens, saved as UTF-8", path)
	}
	_, rest, _ := strings.Cut(text, fingerprintLabel)
	fingerprint, _, _ = strings.Cut(rest, "\n")
	return keys, strings.TrimSpace(fingerprint), nil
}

const fingerprintLabel = "fingerprint:"
