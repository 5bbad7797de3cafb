package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/lab"
)

func upWithDHCP(c *cobra.Command, name string) error {
	for _, flag := range []string{"machines", "kind", "keys", "memory", "disk"} {
		if c.Flags().Changed(flag) {
			return cli.Usage(c, fmt.Errorf("cannot use --%s: --dhcp creates no machines; use roost lab add", flag))
		}
	}
	l, err := lab.Up(c.Context(), lab.Config{Name: name})
	if err != nil {
		return err
	}
	if err := l.StartDHCP(); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "Lab %s is up, with a DHCP server. Next: %s add m1 --medium FILE\n",
		name, labCommand(name))
	return err
}

func addCommand(open opener) *cobra.Command {
	c := &cobra.Command{
		Use: "add MACHINE", Short: "Add a machine that boots from an ISO image, and power it on", Args: cli.Exact(1),
		Example: "  roost lab up --dhcp\n  roost lab add m1 --medium mysite.iso",
	}
	var spec lab.Spec
	f := c.Flags()
	f.StringVar(&spec.Medium, "medium", "", "`file` with the ISO image")
	f.StringVar(&spec.MediumKind, "drive", lab.USBStick, "how a VM gets the medium: usb, usb-cd or sata-cd")
	f.BoolVar(&spec.TPM, "tpm", false, "give a VM a TPM")
	f.BoolVar(&spec.MediumFirst, "medium-first", false, "make a VM's firmware always prefer the medium to the disk")
	f.StringVar((*string)(&spec.Kind), "kind", string(lab.VirtualMachine), "kind of machine: vm or container")
	memory := f.Int64("memory", 2048, "memory in MiB")
	disk := f.Int64("disk", 32, "disk in GiB (sparse)")
	keys := f.String("keys", "", "key set whose Secure Boot keys the firmware enforces")
	nat := f.Bool("nat", false, "put it into a new lab behind NAT, with a DHCP server, that reaches this lab's hub")
	c.RunE = func(c *cobra.Command, args []string) error {
		if spec.Medium == "" {
			return cli.Usage(c, errors.New("cannot add a machine without --medium; to boot by PXE, use roost lab up"))
		}
		if spec.Kind != lab.VirtualMachine && spec.Kind != lab.Container {
			return cli.Usage(c, fmt.Errorf("unknown kind %q: want vm or container", spec.Kind))
		}
		spec.Name = args[0]
		spec.Memory = *memory << 20
		spec.Disk = *disk << 30
		l, err := open()
		if err == nil && *keys != "" {
			l.SecureBoot, err = firmwareKeys(*keys)
		}
		if err != nil {
			return err
		}
		if *nat {
			return addBehindNAT(c, l, spec)
		}
		return addMachine(c, l, spec)
	}
	return c
}

func addBehindNAT(c *cobra.Command, l *lab.Lab, spec lab.Spec) error {
	n := 1
	for ; ; n++ {
		if _, err := lab.Open(lab.Config{Name: fmt.Sprint(l.Name(), n)}); err != nil {
			break
		}
	}
	site, err := l.AddSite(c.Context(), n, lab.Uplink{})
	if err != nil {
		return err
	}
	if err = site.StartDHCP(); err == nil {
		err = addMachine(c, site, spec)
	}
	if err != nil {
		return errors.Join(err, site.Down())
	}
	return nil
}

func addMachine(c *cobra.Command, l *lab.Lab, spec lab.Spec) error {
	if _, err := l.Machine(spec.Name); err == nil {
		return fmt.Errorf("cannot add machine %s: it exists; choose another name", spec.Name)
	}
	m, err := l.Add(spec)
	if err != nil {
		return err
	}
	if err := m.PowerOn(c.Context()); err != nil {
		return errors.Join(err, m.Remove())
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "Machine %s (%s) boots from %s. Next: %s console %[1]s\n",
		m.Name, m.MAC(), spec.Medium, labCommand(l.Name()))
	return err
}

func ejectCommand(open opener) *cobra.Command {
	return &cobra.Command{
		Use: "eject MACHINE", Short: "Remove a machine's USB stick or disc", Args: cli.Exact(1),
		ValidArgsFunction: open.complete(),
		RunE:              func(_ *cobra.Command, args []string) error { return open.insert(args[0], "") },
	}
}

func insertCommand(open opener) *cobra.Command {
	return &cobra.Command{
		Use: "insert MACHINE FILE", Short: "Give a machine an ISO image as its USB stick or disc", Args: cli.Exact(2),
		RunE: func(_ *cobra.Command, args []string) error { return open.insert(args[0], args[1]) },
	}
}

func (open opener) insert(machine, file string) error {
	m, err := open.machine(machine)
	if err != nil {
		return err
	}
	return m.Insert(file)
}
