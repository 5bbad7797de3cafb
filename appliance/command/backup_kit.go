package command

import (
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
	"roost/appliance/api/certificate"
	"roost/appliance/backup/kit"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/trust"
	"roost/images/output"
)

func backupKitCommand() *cobra.Command {
	return &cobra.Command{
		Use: "kit [FILE]", Short: "Write the recovery kit, which a restore needs besides the root key",
		Long: "Write the site's recovery kit to FILE, by default SITE.kit. It has the targets of the backups with " +
			"their passwords, the password of the repository, and the facts of site.yaml. Only the site's root.key " +
			"opens it.\n\n" +
			"Write it again after a target or its password has changed, or its controller has left the site; " +
			"roost site status shows whether it is outdated. The command replaces only an earlier kit of the same " +
			"site, and keeps one that is for another target under a new name.",
		Example: "  roost backup kit\n  roost backup kit /mnt/safe/harbour.kit", Args: cli.AtMostOne,
		RunE: func(c *cobra.Command, args []string) error {
			own, site, err := connectWithContext(c)
			if err != nil {
				return err
			}
			defer site.Close()
			return needsKitRelease(saveKit(c, own, site, append(args, own.Site+kit.Suffix)[0]))
		},
	}
}

// needsKitRelease explains the error of a site that does not have the routes.
func needsKitRelease(err error) error {
	if api.NotFound.In(err) {
		return errors.New("cannot do this: the site runs Roost 0.4 or earlier; update it")
	}
	return err
}

// kitOutput matches a file with a kit of a site, and nothing else, such as the notes of an operator.
func kitOutput(own *client.Context) output.Kind {
	return output.Text("a recovery kit of site "+own.Site, func(text []byte) bool {
		label, err := kit.ReadLabel(text)
		if err != nil || label.Site != own.Site || !kit.IsAlone(text) {
			return false
		}
		roots, err := certificate.ParseChain([]byte(own.Root))
		return err == nil && len(roots) == 1 && label.Root == trust.Fingerprint(roots[0].PublicKey)
	})
}

// checkKitPath returns an error unless a kit can be written to a path.
func checkKitPath(path string, own *client.Context) error {
	_, err := os.Stat(filepath.Dir(path))
	if err == nil {
		err = kitOutput(own).Check(path)
	}
	if err != nil {
		return fmt.Errorf("cannot write the recovery kit: %w", err)
	}
	return nil
}

// saveKit fetches a new kit. The file is created first, because the site counts each kit that it has created as saved.
func saveKit(c *cobra.Command, own *client.Context, site *client.Client, path string) error {
	err := kitOutput(own).Write(path, 0o600, func(file *os.File) error {
		created, err := site.CreateRecoveryKit(c.Context())
		if err != nil {
			return err
		}
		label, err := kit.ReadLabel([]byte(created.File))
		if err != nil {
			return fmt.Errorf("the site's response is unusable: %w", err)
		}
		if _, err := file.WriteString(created.File); err != nil {
			return err
		}
		return keepFormerKit(c, path, label)
	})
	if err != nil {
		return fmt.Errorf("cannot write the recovery kit: %w", err)
	}
	fmt.Fprintf(c.OutOrStdout(), "Wrote the recovery kit to %s. A restore needs it and root.key: keep both outside "+
		"the site.\n", path)
	return nil
}

// keepFormerKit copies a kit that is for another target than the next one, because the backups there still need it.
func keepFormerKit(c *cobra.Command, path string, next *kit.Label) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	former, err := kit.ReadLabel(text)
	if err != nil || former.Target == next.Target {
		return err
	}
	extension := filepath.Ext(path)
	aside := strings.TrimSuffix(path, extension) + "-" + time.Now().UTC().Format("20060102T150405Z") + extension
	if err := writeNew(aside, text, 0o600); err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "The earlier kit, for the backups in %s, is now %s.\n", cli.Printable(former.Target),
		aside)
	return nil
}

// printKitStatus prints a warning if a site with a target has no kit for it.
func printKitStatus(w io.Writer, status *api.BackupStatus) {
	switch {
	case status.Kit != nil && status.Kit.Outdated:
		fmt.Fprintln(w, "\nThe recovery kit is outdated, because a target has changed, or its controller has left the "+
			"site; run roost backup kit.")
	case status.Kit != nil:
		fmt.Fprintf(w, "\nRecovery kit: up to date; written %s.\n", ago(status.Kit.Created))
	case status.DataTarget != "": // sites of release 0.4 report none, and have no kit
		fmt.Fprintln(w, "\nNo recovery kit has been written, and a restore needs one; run roost backup kit.")
	}
}
