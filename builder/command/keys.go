package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/depotarg"
	"roost/builder"
	"roost/images/depot"
	"roost/images/keys"
)

// Keys returns the roost keys command.
func Keys() *cobra.Command {
	return cli.Noun("keys", "Create, export and enrol signing keys", keysInit(), keysExport(), keysEnroll())
}

func keysInit() *cobra.Command {
	var name string
	c := &cobra.Command{
		Use:   "init [DIR]",
		Short: "Create a key set: Secure Boot keys (PK, KEK, db) and the release key",
		Long: "Create a key set in DIR: the Secure Boot keys PK, KEK and db (RSA-2048) and the release key (ECDSA\n" +
			"P-256). Private keys are readable by you alone. An existing set is never overwritten.\n\n" +
			"Without DIR, this is the key set that roost build signs with by default: $ROOST_KEYS, else ~/.config/roost/keys.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			dir, err := keySet(append(args, "")[0])
			if err != nil {
				return err
			}
			if err := keys.Init(dir, name); err != nil {
				return err
			}
			fmt.Fprintf(
				c.OutOrStdout(),
				"Key set made in %s. Keep a copy offline: releases signed with it can be made nowhere else.\n",
				dir,
			)
			return nil
		},
	}
	c.Flags().StringVar(&name, "name", "Roost", "owner of the keys, as part of the certificates' names")
	return c
}

func keysExport() *cobra.Command {
	var enrolled enrolledKeys
	c := &cobra.Command{
		Use:   "export KEYS DIR",
		Short: "Write the public halves: certificates, signature lists, signed enrolment updates, release.pub",
		Long: "Write the public halves of a key set into DIR: release.pub, and of PK, KEK and db the certificate (.crt,\n" +
			".cer), the\n" +
			"signature list (.esl) and the signed update (.auth), as firmware menus and other tools take them.\n\n" + enrolledHelp,
		Args: cli.Exact(2),
		RunE: func(c *cobra.Command, args []string) error {
			set, err := enrolled.open(args[0])
			if err != nil {
				return err
			}
			if err := set.Export(args[1]); err != nil {
				return err
			}
			fmt.Fprintf(
				c.ErrOrStderr(),
				"The public halves are in %s; none is a secret. Firmware menus take PK, KEK and db as .cer, .esl or .auth; release.pub is\n"+
					"for roost image verify --key and cosign verify --key. To enrol them by booting a machine: roost keys enroll\n",
				args[1],
			)
			return nil
		},
	}
	enrolled.add(c)
	return c
}

func keysEnroll() *cobra.Command {
	var which string
	var enrolled enrolledKeys
	c := &cobra.Command{
		Use:   "enroll KEYS DEPOT FILE",
		Short: "Make an ISO image that enrols the Secure Boot keys into machines in Setup Mode",
		Long: "Make an ISO image that enrols PK, KEK and db of a key set into a machine whose firmware is in Setup Mode,\n" +
			"with the\n" +
			"boot loader of a release. Boot the machine from it once: it enrols after a countdown and reboots.\n\n" + enrolledHelp,
		Args: cli.Exact(3),
		RunE: func(c *cobra.Command, args []string) error {
			set, err := enrolled.open(args[0])
			if err != nil {
				return err
			}
			return depotarg.WithRelease(c, args[1], which, func(r *depot.Release) error {
				if err := builder.WriteEnrolment(c.Context(), r, set, args[2]); err != nil {
					return err
				}
				return tellMedium(
					c.ErrOrStderr(),
					args[2],
					r,
					"It enrols the keys of "+args[0]+
						". Put the machine's firmware into Setup Mode and boot from it once.",
				)
			})
		},
	}
	c.Flags().
		StringVar(&which, "release", "",
			"release to serve: digest, version or NAME:VERSION; the newest when empty")
	enrolled.add(c)
	return c
}

// enrolledHelp names both risks, since one of them has to be taken.
const enrolledHelp = `Firmware also asks db whether to start the option ROMs of graphics, network and storage cards. Nearly all of them are
signed by Microsoft, so db gets the two certificates for them beside your own. The firmware still refuses an altered
release of yours. But it also starts whatever else Microsoft signed with the older of the two, above all the boot loaders
of Linux distributions: whoever chooses what a machine boots can start another system with them, and read and change the
machine's disks from there.

With --own-keys-only the firmware starts nothing but what your keys have signed. A machine whose cards need their option
ROMs then loses its picture, network boot or disks. If its setup cannot be reached without that picture, it may need a
new mainboard. Try one machine of each model first.

A few models need a certificate of their manufacturer too, whatever you choose. There, add your keys to db in the menu
of the firmware, which keeps what db holds; roost keys export writes them.`

// enrolledKeys opens a key set for enrolment.
type enrolledKeys struct{ ownOnly bool }

func (e *enrolledKeys) add(c *cobra.Command) {
	c.Flags().BoolVar(&e.ownOnly, "own-keys-only", false,
		"leave Microsoft's certificates for option ROMs out of db; see above for what that can break")
}

func (e *enrolledKeys) open(dir string) (*keys.Set, error) {
	set, err := keys.Open(dir)
	if err == nil && e.ownOnly {
		set = set.OwnKeysOnly()
	}
	return set, err
}
