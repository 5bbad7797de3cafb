package command

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/jsonfile"
	"roost/appliance/command/ledger"
	"roost/appliance/command/rootkey"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
	"roost/images/filesystem"
	"roost/images/userfile"
)

func fleetRootKeyCommand() *cobra.Command {
	var recoveryKey string
	store := &cobra.Command{
		Use:   "store NAME FILE",
		Short: "Store the root key of a site in the fleet",
		Long: "Encrypt a root.key for the fleet's recovery keys, and add it to the site's admission, with the site.yaml " +
			"next to it. Sites from roost site add need no such step.",
		Args: cli.Exact(2),
		RunE: withHub(storeRootKey),
	}
	export := &cobra.Command{
		Use:   "export NAME DIR",
		Short: "Write the root key and the site file of a site to a directory",
		Args:  cli.Exact(2),
		RunE: withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
			return exportRootKey(c, hub, args[0], args[1], recoveryKey)
		}),
	}
	reseal := &cobra.Command{
		Use:   "reseal",
		Short: "Encrypt all root keys for the charter's present recovery keys",
		Long: "Encrypt the root keys of all sites for the recovery keys that the charter has now. To replace a " +
			"recovery key, add the new one with roost hub charter --add-recovery-key, reseal, remove the old one " +
			"with --remove-recovery-key, and reseal again. A removed key still opens earlier backups of the hub.\n\n" +
			"After a site has moved here from another fleet, reseal with the recovery key of that fleet.",
		Args: cli.Exact(0),
		RunE: withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
			return resealRootKeys(c, hub, recoveryKey)
		}),
	}
	for _, c := range []*cobra.Command{export, reseal} {
		c.Flags().StringVar(&recoveryKey, "recovery-key", "",
			"file with a recovery key that opens the root key (required)")
		c.MarkFlagRequired("recovery-key") // it is defined above
	}
	rootkey.DefinePassphraseOffer(export)
	return cli.Noun("root-key", "Keep the sites' root keys in the fleet", store, export, reseal)
}

func storeRootKey(c *cobra.Command, hub *hubclient.Client, args []string) error {
	s, err := ledger.Find(c.Context(), hub, args[0])
	if err != nil {
		return err
	}
	if s.Escrow == nil {
		s.Escrow = &api.SiteEscrow{}
	}
	text, _ := userfile.Read(filepath.Join(filepath.Dir(args[1]), "site.yaml")) // it is optional
	if file, err := trust.ParseSite(text); err == nil && file.Root == s.Root {
		text, _ = file.Encode() // without comments, in UTF-8
		s.Escrow.SiteFile = string(text)
	}
	if err := sealRootKey(c, s, args[1], ""); err != nil {
		return err
	}
	if err := s.Save(c.Context()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "The fleet keeps the root key of site %s.\n", s.Name)
	return err
}

func sealRootKey(c *cobra.Command, s *ledger.Site, rootKey, recoveryKey string) error {
	_, key, err := s.OpenRoot(c, rootKey, recoveryKey)
	if err != nil {
		return err
	}
	s.Escrow.RootKey, err = s.Hub.Fleet.SealRootKey(key)
	return err
}

func exportRootKey(c *cobra.Command, hub *hubclient.Client, name, dir, recoveryKey string) error {
	var s *ledger.Site
	listed, err := findSite(c, hub, name, false)
	if err == nil {
		s, err = ledger.Open(hub, listed, name)
	} else if last, _ := ledger.LastSigned(hub, name); api.NotFound.In(err) && last != nil { // it was removed long ago
		s = &ledger.Site{Admission: last}
		err = nil
	}
	if err != nil {
		return err
	}
	_, key, err := s.OpenRoot(c, "", recoveryKey)
	if err != nil {
		return err
	}
	text, err := trust.EncodeKey(key)
	if err != nil {
		return err
	}
	text, err = rootkey.OfferPassphrase(c, text)
	if err != nil {
		return err
	}
	if err = filesystem.MkdirAll(dir, 0o700); err == nil {
		err = writeNew(filepath.Join(dir, "root.key"), text, 0o600)
	}
	if err == nil && s.Escrow.SiteFile != "" {
		err = writeNew(filepath.Join(dir, "site.yaml"), []byte(s.Escrow.SiteFile), 0o644)
	}
	if err == nil && s.Plan == nil {
		grants := ledger.Grants{Root: s.Root, Authorities: s.Retired, Installed: true}
		err = jsonfile.Write(dir, ledger.GrantsFile, grants)
	}
	if err != nil {
		return fmt.Errorf("cannot export the root key: %w", err)
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "%s has the root key of site %s. Delete it after use.\n", dir, name)
	return err
}

func resealRootKeys(c *cobra.Command, hub *hubclient.Client, recoveryKey string) error {
	sites, err := hubclient.ListAdmitted(c.Context(), hub, "")
	_, invalid := rootkey.ReadFleetKey(recoveryKey)
	if err := errors.Join(err, invalid, ledger.CheckCharterAdmin(hub)); err != nil {
		return err
	}
	var errs []error
	var resealed []*ledger.Site
	want := slices.Sorted(slices.Values(hub.Fleet.Charter.RecoveryKeys))
	for _, listed := range sites {
		s, err := ledger.Open(hub, listed, listed.Name)
		if err == nil && s.Escrow != nil && (s.Entry.Admission != listed.Documents.Admission ||
			!slices.Equal(slices.Sorted(maps.Keys(s.Escrow.RootKey)), want)) {
			if err = sealRootKey(c, s, "", recoveryKey); err == nil {
				resealed = append(resealed, s)
			}
		}
		errs = append(errs, err)
	}
	writer := ledger.NewWriter()
	failures := eachConcurrently(resealed, func(s *ledger.Site) error {
		if c.Context().Err() != nil {
			return c.Context().Err()
		}
		return writer.Save(c.Context(), s)
	})
	failures = slices.DeleteFunc(failures, func(err error) bool { return err == nil })
	fmt.Fprintf(c.OutOrStdout(), "Root keys encrypted again: %d.\n", len(resealed)-len(failures))
	return cmp.Or(c.Context().Err(), errors.Join(append(errs, failures...)...))
}

// warnOfEscrow warns before a site and its fleet part, if the fleet may have the only copy of the site's root key.
func warnOfEscrow(c *cobra.Command, admission *api.SignedDocument) {
	if a := charter.Content[api.Admission](admission); a.Escrow != nil && a.Plan == nil {
		fmt.Fprintf(c.ErrOrStderr(), "Warning: The fleet keeps the site's root key, which may be the only access to the "+
			"site and its backups afterwards. First run roost fleet root-key export %s DIR --recovery-key FILE.\n",
			cli.Printable(a.Name))
	}
}

// editRecoveryKeys changes the recovery keys of a charter. It creates the files to add that do not exist.
func editRecoveryKeys(c *cobra.Command, hub *hubclient.Client, next *api.Charter, add, remove []string) error {
	keys := slices.Clone(next.RecoveryKeys)
	for _, key := range remove {
		if private, err := rootkey.ReadFleetKey(key); err == nil {
			key = trust.ShowKey(&private.PublicKey)
		}
		if !slices.Contains(keys, key) {
			return fmt.Errorf("cannot remove recovery key %s: want a public key that roost hub charter lists", key)
		}
		keys = slices.DeleteFunc(keys, func(other string) bool { return other == key })
	}
	for _, file := range add {
		key, err := readOrCreateFleetKey(file)
		if err != nil {
			return err
		}
		public := trust.ShowKey(&key.PublicKey)
		if public == next.Fleet || public == next.HubKey {
			return fmt.Errorf("cannot use %s as a recovery key: it is the key of the fleet or the hub; name a new file", file)
		}
		if !slices.Contains(keys, public) {
			keys = append(keys, public)
		}
		fmt.Fprintf(c.ErrOrStderr(), "The key in %s opens the sites' root keys. Keep a copy, and never on the hub.\n",
			file)
	}
	if len(next.RecoveryKeys) > 0 && !slices.Equal(keys, next.RecoveryKeys) {
		fmt.Fprintln(c.ErrOrStderr(), "Afterwards, run roost fleet root-key reseal with a previous recovery key.")
	}
	next.RecoveryKeys = keys
	if len(remove) == 0 {
		return nil
	}
	sites, err := hubclient.ListAdmitted(c.Context(), hub, "")
	for _, s := range sites {
		escrow := charter.Content[api.Admission](s.Documents.Admission).Escrow
		opens := func(key string) bool { return escrow.RootKey[key] != nil }
		if escrow != nil && !slices.ContainsFunc(keys, opens) {
			return fmt.Errorf("cannot remove the recovery key: no other opens the root key of site %s; first add "+
				"one, and run roost fleet root-key reseal", s.Name)
		}
	}
	return err
}
