package command

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"roost/appliance/cli"
	"roost/appliance/command/depotarg"
	"roost/builder"
	"roost/images/bytesize"
	"roost/images/depot"
	"roost/images/depot/policy"
	"roost/images/keys"
	"roost/images/release"
)

// Image returns the roost image command.
func Image() *cobra.Command {
	var selector, key, cert string
	var size int64
	diskVerb := &cobra.Command{
		Use:   "disk DEPOT FILE",
		Short: "Create a raw disk image that boots a release from slot A",
		Args:  cli.Exact(2),
		RunE: func(c *cobra.Command, args []string) error {
			return depotarg.WithRelease(c, args[0], selector, func(r *depot.Release) error {
				err := withProgress(c.ErrOrStderr(), "write", args[1], func() error {
					return builder.WriteDisk(c.Context(), r, args[1], size<<30)
				})
				if err != nil {
					return err
				}
				return printMedium(
					c.ErrOrStderr(),
					args[1],
					r,
					"A machine that boots from it runs the release, but belongs to no site.\n"+
						"To add a machine to a site, boot it from the network or from roost image iso, and "+
						"approve it.",
				)
			})
		},
	}
	diskVerb.Flags().Int64Var(&size, "size", 0, "size in GiB (default: the minimum that the release needs)")
	iso := &cobra.Command{
		Use:   "iso DEPOT FILE",
		Short: "Create an ISO image that installs a release from a USB stick, a disc or a virtual CD",
		Args:  cli.Exact(2),
		RunE: func(c *cobra.Command, args []string) error {
			return depotarg.WithRelease(c, args[0], selector, func(r *depot.Release) error {
				err := withProgress(c.ErrOrStderr(), "write", args[1], func() error {
					return builder.WriteISO(c.Context(), r, args[1])
				})
				if err != nil {
					return err
				}
				next := "It boots from a USB stick, a disc or a virtual CD. Next: roost site medium"
				return printMedium(c.ErrOrStderr(), args[1], r, next)
			})
		},
	}
	verify := &cobra.Command{
		Use:   "verify DEPOT",
		Short: "Verify a release: signature, digests, Secure Boot signatures and every block of the root image",
		Args:  cli.Exact(1),
		RunE: func(c *cobra.Command, args []string) error {
			return depotarg.WithRelease(c, args[0], selector, func(r *depot.Release) error {
				return verifyRelease(c, r, key, cert)
			})
		},
	}
	verify.Flags().
		StringVar(&key, "key", "", "PEM file with the public release key (default: release.pub of your key set)")
	verify.Flags().StringVar(&cert, "cert", "",
		"PEM file with the Secure Boot certificate that must have signed the UKI and the boot loader")
	inspect := &cobra.Command{
		Use:   "inspect DEPOT",
		Short: "Show the contents of a release: components, versions, sizes, units, state, ports, setuid programs",
		Args:  cli.Exact(1),
	}
	format := cli.OutputFlag(inspect)
	inspect.RunE = func(c *cobra.Command, args []string) error {
		return depotarg.WithRelease(c, args[0], selector, func(r *depot.Release) error {
			contents, err := builder.ReadContents(c.Context(), r)
			if err != nil {
				return err
			}
			for i := range r.Document.Addons {
				r.Document.Addons[i].File = nil // kilobytes of base64
			}
			value := map[string]any{
				"digest": r.Manifest.Digest, "signatures": len(r.Bundle.Signatures), "release": r.Document,
			}
			if *format == "table" { // the document does not fit into a table
				*format = "yaml"
				return errors.Join(
					cli.Table{Value: value}.Print(c.OutOrStdout(), *format),
					builder.WriteContents(c.OutOrStdout(), contents),
				)
			}
			value["contents"] = contents
			return cli.Table{Value: value}.Print(c.OutOrStdout(), *format)
		})
	}
	c := cli.Noun("image", "Inspect and verify releases, and create bootable media", inspect, verify, diskVerb, iso)
	c.PersistentFlags().
		StringVar(&selector, "release", "",
			"release to use: digest, version or NAME:VERSION (default: the newest)")
	return c
}

// printMedium prints the size of a new boot medium and how to use it.
func printMedium(w io.Writer, path string, r *depot.Release, usage string) error {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return fmt.Errorf("cannot inspect the new image: %w", err)
	}
	size := bytesize.Decimal(stat.Size)
	if allocated := stat.Blocks * 512; allocated < stat.Size {
		size += ", sparse, allocated " + bytesize.Decimal(allocated)
	}
	_, err := fmt.Fprintf(w, "%s contains %s %s (%s).\n%s\n"+
		"To write it to a disk or USB stick, which overwrites all data there:\n\n"+
		"    sudo dd if=%s of=/dev/DISK bs=4M conv=fsync status=progress\n\n",
		path, r.Document.Name, r.Document.Version, size, usage, path)
	return err
}

func verifyRelease(c *cobra.Command, r *depot.Release, keyFile, certFile string) error {
	if keyFile == "" {
		own, err := keySet("")
		if err != nil {
			return err
		}
		keyFile = filepath.Join(own, "release.pub")
	}
	text, err := os.ReadFile(keyFile)
	if err != nil {
		return fmt.Errorf("cannot read release key: %w; specify it with --key", err)
	}
	trust := release.Policy{}
	trust.Keys, err = release.ParseKeys(text)
	if err != nil {
		return err
	}
	var cert *x509.Certificate
	if certFile != "" {
		cert, err = keys.ReadCertificate(certFile)
		if err != nil {
			return err
		}
	}
	if delta := r.OnlyDelta(c.Context()); delta != nil && cert == nil { // a certificate needs the image
		return verifyDelta(c, r, delta, trust)
	}
	var v *release.Verified
	err = withProgress(c.ErrOrStderr(), "verify", r.Document.Name+" "+string(r.Document.Version), func() (err error) {
		v, err = builder.Verify(c.Context(), r, trust, cert)
		return err
	})
	if err != nil {
		return err
	}
	// Verify again with an independent implementation of the same specification.
	if ref := r.Reference(); ref.Kind == depot.KindRegistry {
		if err := policy.Check(
			c.Context(), ref.String(), text, v.Release.Name, policy.Options{Keychain: authn.DefaultKeychain},
		); err != nil {
			return err
		}
	}
	fmt.Fprintf(
		c.OutOrStdout(),
		"%s %s is valid: signed, complete, and every block of its root image matches %s\n",
		v.Release.Name,
		v.Release.Version,
		v.Release.RootHash,
	)
	return nil
}

// verifyDelta verifies an archive in which a delta replaces the image.
func verifyDelta(c *cobra.Command, r *depot.Release, delta *depot.Delta, trust release.Policy) error {
	if _, err := release.Verify(r.Bundle, trust); err != nil {
		return err
	}
	if err := delta.Verify(c.Context()); err != nil {
		return err
	}
	if _, err := r.Attachments(c.Context()); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "%s %s is signed, and the archive is intact. It contains only a delta, so "+
		"the image was not verified.\nThe site's depot must have %[1]s %[3]s: %[4]s\n",
		r.Document.Name, r.Document.Version, delta.BaseVersion, delta.Base)
	return err
}
