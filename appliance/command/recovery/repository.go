package recovery

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup/kit"
	"roost/appliance/backup/provenance"
	"roost/appliance/cli"
	"roost/appliance/command/configfile"
	"roost/appliance/command/rootkey"
	"roost/appliance/spec"
)

const acceptUnsigned = "accept-unsigned"

// DefineAcceptUnsigned adds the flag that [UnlockRepository] reads.
func DefineAcceptUnsigned(c *cobra.Command) {
	c.Flags().Bool(acceptUnsigned, false,
		"open a repository that no current controller of its site has signed, such as one of release 0.4")
}

// UnlockRepository returns the repository that a recovery kit, a directory or a site configuration file names, with a
// password that is known to be the site's.
func UnlockRepository(c *cobra.Command, reader BackupReader, path, keyFile string) (*api.DataRepository, error) {
	key, _, err := rootkey.Read(c, keyFile)
	if err != nil {
		return nil, err
	}
	from, err := readDataSource(c, path, key)
	if err != nil {
		return nil, err
	}
	from.AsOf = AsOf(c)
	if from.Password != "" {
		return from, nil
	}
	from.Password, err = reader.Password(c.Context(), from, key)
	if err != nil {
		return nil, err
	}
	if err := checkOwnership(c, reader, from, key); err != nil {
		return nil, err
	}
	return from, nil
}

// readDataSource returns the repository that a path names. It has a password only if the path is a recovery kit.
func readDataSource(c *cobra.Command, path string, key *ecdsa.PrivateKey) (*api.DataRepository, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return &api.DataRepository{Target: spec.BackupTarget{Directory: path}}, nil
	}
	text, err := configfile.ReadAtMost(c, path, kit.MaxSize)
	if err != nil {
		return nil, fmt.Errorf("cannot read the target of the backups: %w", err)
	}
	switch k, err := kit.Open(text, key); {
	case errors.Is(err, kit.ErrNotKit) && filepath.Ext(path) != kit.Suffix:
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	case k.Backup.Data == nil:
		return nil, fmt.Errorf("cannot use %s: the site had no backups of data when this kit was created; its own "+
			"backups are in %s", path, cli.Printable(k.Backup.String()))
	default:
		if err := checkKitSigner(c, k, key); err != nil {
			return nil, err
		}
		return &api.DataRepository{Target: *k.Backup.Data.Target(), Password: k.Password}, nil
	}
	from := &api.DataRepository{}
	err = configfile.ApplyText(c, path, text, "roost site config", func(site *spec.SiteConfig) error {
		target := site.DataBackup().Target()
		if target == nil || *target == (spec.BackupTarget{}) {
			return fmt.Errorf("cannot use %s: it has no target in backup.data", path)
		}
		from.Target = *target
		return nil
	})
	return from, err
}

// checkKitSigner asks before the kit of a retired controller is trusted to name the site's data. It may be an old kit,
// or one that a thief has made, and only the user knows where it was kept.
func checkKitSigner(c *cobra.Command, k *kit.Kit, key *ecdsa.PrivateKey) error {
	if !SignedByAny(k.Signers, ownDirs().retired(&key.PublicKey)) {
		return nil
	}
	place := cli.Printable(k.Backup.Data.Target().String())
	accepted, _ := c.Flags().GetBool(acceptUnsigned) // false if the command has no such flag
	if !accepted && cli.Terminal(c) == nil {
		return fmt.Errorf("cannot prove that the recovery kit is the site's: a controller that has left the site has "+
			"signed it; use a newer one, or add --%s if %s is the site's own target", acceptUnsigned, place)
	}
	return cli.Confirm(c, accepted, fmt.Sprintf("A controller that has left the site has signed this recovery kit. "+
		"Is %s the site's own target?", place))
}

// checkOwnership refuses a wrong signature. It asks if there is none, or that of a retired controller.
func checkOwnership(c *cobra.Command, reader BackupReader, from *api.DataRepository, key *ecdsa.PrivateKey) error {
	signature, err := reader.Signature(c.Context(), from)
	if err != nil {
		return err
	}
	if signature == nil {
		return confirmUnsigned(c, from, "have no signature, like those that release 0.4 wrote last")
	}
	signers, err := provenance.Verify(signature, from.Password, &key.PublicKey)
	if err != nil {
		return fmt.Errorf("cannot trust the backups in %s: %w; someone may have replaced them, so use the site's "+
			"recovery kit, or another copy", &from.Target, err)
	}
	// Without a context of the site, this computer has no list of retired controllers.
	if SignedByAny(signers, ownDirs().retired(&key.PublicKey)) {
		return confirmUnsigned(c, from, "are signed by a controller that has left the site")
	}
	return nil
}

func confirmUnsigned(c *cobra.Command, from *api.DataRepository, reason string) error {
	accepted, _ := c.Flags().GetBool(acceptUnsigned) // false if the command has no such flag
	if !accepted && cli.Terminal(c) == nil {
		return fmt.Errorf("cannot prove that the site wrote the backups in %s: they %s; use its recovery kit, or add "+
			"--%s if only the site could write there", &from.Target, reason, acceptUnsigned)
	}
	question := fmt.Sprintf("The backups in %s %s. Anybody who can write there could have replaced them. Use them?",
		&from.Target, reason)
	return cli.Confirm(c, accepted, cli.Printable(question))
}
