// Package command implements roost lab.
package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/depotarg"
	"roost/appliance/lab"
	"roost/images/depot"
	"roost/images/keys"
)

// Lab returns roost lab with its verbs.
func Lab() *cobra.Command {
	var name string
	open := func() (*lab.Lab, error) { return lab.Open(lab.Config{Name: name}) }
	down := &cobra.Command{
		Use: "down", Short: "Power off all machines, and remove the lab and its disks", Args: cli.Exact(0),
		RunE: func(c *cobra.Command, _ []string) error {
			l, err := open()
			if errors.Is(err, lab.ErrNotFound) {
				fmt.Fprintf(c.ErrOrStderr(), "There is no lab called %s.\n", name)
				return nil
			}
			if err != nil {
				return err
			}
			if err := l.Down(); err != nil {
				return err
			}
			fmt.Fprintf(
				c.ErrOrStderr(),
				"Removed lab %s and its disks. The contexts of its sites remain; see roost site list.\n",
				name,
			)
			return nil
		},
	}
	c := cli.Noun("lab",
		"Run a virtual site on this computer, in VMs or containers on a private network",
		up(&name), status(open), console(open), power(open), cable(open), execCommand(open), emulatorCommand(), down)
	c.AddCommand(switchCommand(open), diskCommand(open), delayCommand(open), firmware(open))
	c.AddCommand(bmc(open), addCommand(open), ejectCommand(open), insertCommand(open))
	c.AddCommand(hubCommand(&name))
	c.PersistentFlags().StringVar(&name, "name", defaultName, "name of the lab")
	return c
}

const (
	defaultName = "lab"
	depotPath   = "out/depot" // the default of roost build and roost pxe serve
)

// opener opens the lab that the command line names.
type opener func() (*lab.Lab, error)

func (open opener) machine(name string) (*lab.Machine, error) {
	l, err := open()
	if err != nil {
		return nil, err
	}
	return l.Machine(name)
}

// complete offers the machines of the lab as the first argument, and words as the second.
func (open opener) complete(words ...string) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		var names []string
		if l, err := open(); err == nil && len(args) == 0 {
			machines, _ := l.Machines() // no completions after an error
			for _, m := range machines {
				names = append(names, m.Name)
			}
		}
		if len(args) == 1 {
			names = words
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func power(open opener) *cobra.Command {
	actions := []string{"on", "off", "reset", "shutdown"}
	return &cobra.Command{
		Use: "power MACHINE on|off|reset|shutdown", Short: "Control a machine's power; off cuts it without a shutdown",
		Args:              cli.Exact(2),
		ValidArgsFunction: open.complete(actions...),
		RunE: func(c *cobra.Command, args []string) error {
			m, err := open.machine(args[0])
			if err != nil && slices.Contains(actions, args[0]) && !slices.Contains(actions, args[1]) {
				return fmt.Errorf("the machine comes before the action; run %s %s %s",
					c.CommandPath(), args[1], args[0])
			}
			if err != nil {
				return err
			}
			switch args[1] {
			case "on":
				return m.PowerOn(c.Context())
			case "off":
				return m.PowerOff()
			case "reset":
				return m.Reset(c.Context())
			case "shutdown":
				return m.Shutdown(c.Context())
			}
			return &cli.UsageError{Command: c, Err: fmt.Errorf("unknown action %q: want on, off, reset or shutdown",
				args[1])}
		},
	}
}

func cable(open opener) *cobra.Command {
	var network int
	c := &cobra.Command{
		Use: "cable MACHINE out|in", Short: "Pull a machine's network cable, or plug it back in", Args: cli.Exact(2),
		Long: "Pull a machine's network cable, or plug it back in. The machine keeps running, and its console stays\n" +
			"available. A container's cable is plugged in whenever it boots.",
		Example:           "  roost lab cable c2 out\n  roost lab cable c2 in",
		ValidArgsFunction: open.complete("out", "in"),
		RunE: func(c *cobra.Command, args []string) error {
			if args[1] != "out" && args[1] != "in" {
				return &cli.UsageError{Command: c, Err: fmt.Errorf("unknown action %q: want out or in", args[1])}
			}
			m, err := open.machine(args[0])
			if err != nil {
				return err
			}
			if m.Kind == lab.Container && !m.Running() {
				return fmt.Errorf("cannot change the cable of %s: it is off; run %s power %[1]s on", m.Name,
					c.Parent().CommandPath())
			}
			return m.SetNICCable(network-1, args[1] == "in")
		},
	}
	c.Flags().IntVar(&network, "network", 1, "network of the cable: 1 or 2")
	return c
}

func console(open opener) *cobra.Command {
	return &cobra.Command{
		Use: "console MACHINE", Short: "Attach to a machine's serial console; Ctrl-C detaches", Args: cli.Exact(1),
		ValidArgsFunction: open.complete(),
		RunE: func(c *cobra.Command, args []string) error {
			m, err := open.machine(args[0])
			if err != nil {
				return err
			}
			return m.Console(c.Context(), cli.RawInput(c), c.OutOrStdout())
		},
	}
}

func execCommand(open opener) *cobra.Command {
	var in string
	c := &cobra.Command{
		Use: "exec -- COMMAND [ARG...]", Short: "Run a command inside the lab's network, or in a container with --in",
		Args: cobra.MinimumNArgs(1),
		Long: "Run a command in the lab's network namespace, where the bridge " + lab.Bridge +
			" connects the machines, or with\n" +
			"--in in a container. The command roost is this program, even if it is not on PATH. Run bash for a shell.",
		Example: "  roost lab exec -- roost pxe serve --seed out/mysite/site.yaml\n  roost lab exec -- roost host list",
		RunE: func(c *cobra.Command, args []string) error {
			l, err := open()
			if err != nil {
				return err
			}
			program := args[0]
			if program == "roost" {
				program, err = os.Executable()
				if err != nil {
					return fmt.Errorf("cannot run roost: %v", err)
				}
			}
			cmd := exec.CommandContext(c.Context(), program, args[1:]...)
			cmd.Env = l.Environ()
			if in != "" {
				m, err := l.Machine(in)
				if err != nil {
					return err
				}
				cmd, err = m.Command(c.Context(), args...)
				if err != nil {
					return err
				}
			}
			cmd.Stdin = cli.RawInput(c)
			cmd.Stdout = c.OutOrStdout()
			cmd.Stderr = c.ErrOrStderr()
			if err := l.Start(cmd); err != nil {
				return fmt.Errorf("cannot run %s: %v", args[0], err)
			}
			return exitError(cmd.Wait())
		},
	}
	c.Flags().StringVar(&in, "in", "", "run the command as root in this container")
	cli.Offer(c, "in", open.complete())
	return c
}

func exitError(err error) error {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	if s, ok := exit.Sys().(syscall.WaitStatus); ok && s.Signaled() {
		return &cli.ExitError{Status: 128 + int(s.Signal())}
	}
	return &cli.ExitError{Status: exit.ExitCode()}
}

// upOptions are the flags of roost lab up.
type upOptions struct {
	tpm            bool
	count          int
	secondNetwork  bool
	diskFaults     bool
	arm64          bool
	dhcp           bool
	memory, disk   int64   // MiB and GiB of each machine
	disks          []int64 // GiB of each data disk
	kind           string
	keys           string // key set for the firmware
	depot, release string // depot and release that containers run
}

func up(name *string) *cobra.Command {
	var w upOptions
	c := &cobra.Command{
		Use: "up", Short: "Create the lab, its network and its machines, powered off", Args: cli.Exact(0),
		Long: "Create the lab, its network and its machines, powered off. Existing machines are kept.\n\n" +
			"VMs (m1, m2 …) have real firmware, an empty disk and their own kernel. Containers (c1, c2 …) run the systemd of a\n" +
			"release on this computer's kernel, at native speed. They have no firmware, and an update does not change their\n" +
			"kernel. A lab and a site may have both kinds.\n\n" +
			"Machines boot from the lab's network, so they need a boot server there:\n\n" +
			Next(defaultName, "m1", "MAC", depotPath),
		RunE: func(c *cobra.Command, _ []string) error { return w.run(c, *name) },
	}
	c.Flags().StringVar(&w.kind, "kind", string(lab.VirtualMachine), "kind of machine: vm or container")
	c.Flags().StringVar(&w.depot, "depot", depotPath, "depot with the release that containers run")
	c.Flags().
		StringVar(&w.release, "release", "",
			"release that containers run: digest, version or NAME:VERSION; the newest when empty")
	c.Flags().
		Int64SliceVar(&w.disks, "data-disk", nil,
			"size in `GiB` of a data disk for each machine (sparse); may be repeated")
	c.Flags().IntVarP(&w.count, "machines", "n", 2, "number of machines")
	c.Flags().BoolVar(&w.secondNetwork, "second-network", false,
		"give each machine a second NIC, on another switch with the subnet "+lab.SecondSubnet)
	c.Flags().BoolVar(&w.diskFaults, "disk-faults", false,
		"give each disk of the new containers its own file system, for roost lab disk; needs mkfs.ext4")
	c.Flags().BoolVar(&w.dhcp, "dhcp", false,
		"run an ordinary DHCP server (dnsmasq) for roost lab add, and create no machines")
	c.Flags().BoolVar(&w.tpm, "tpm", false, "give the new VMs a TPM; with --keys, their disks are then encrypted")
	c.Flags().BoolVar(&w.arm64, "arm64", false, "make the new VMs emulated Arm machines")
	c.Flags().Int64Var(&w.memory, "memory", 2048, "memory of each machine in MiB")
	c.Flags().Int64Var(&w.disk, "disk", 32, "disk of each machine in GiB (sparse)")
	c.Flags().StringVar(&w.keys, "keys", "", "key set whose Secure Boot keys the machines' firmware enforces")
	cli.Offer(c, "kind", cobra.FixedCompletions([]string{string(lab.VirtualMachine), string(lab.Container)},
		cobra.ShellCompDirectiveNoFileComp))
	return c
}

func (w *upOptions) run(c *cobra.Command, name string) error {
	if w.dhcp {
		return upWithDHCP(c, name)
	}
	if w.count < 1 {
		return &cli.UsageError{Command: c, Err: fmt.Errorf("cannot create a lab of %d machines: want 1 or more",
			w.count)}
	}
	if w.kind != string(lab.VirtualMachine) && w.kind != string(lab.Container) {
		return &cli.UsageError{Command: c, Err: fmt.Errorf("unknown kind %q: want vm or container", w.kind)}
	}
	if w.arm64 && w.kind == string(lab.Container) {
		return &cli.UsageError{Command: c, Err: errors.New("cannot emulate a container: use --arm64 with --kind vm")}
	}
	if err := lab.CheckNeeds(lab.Kind(w.kind)); err != nil {
		return err
	}
	config := lab.Config{Name: name}
	if w.keys != "" {
		enrolled, err := firmwareKeys(w.keys)
		if err != nil {
			return err
		}
		config.SecureBoot = enrolled
	}
	if lab.Kind(w.kind) != lab.Container {
		return w.createMachines(c, config, nil)
	}
	return depotarg.WithRelease(c, w.depot, w.release, func(r *depot.Release) error {
		return w.createMachines(c, config, r)
	})
}

// createMachines creates the lab and its machines. Containers run the release r.
func (w *upOptions) createMachines(c *cobra.Command, config lab.Config, r *depot.Release) error {
	l, err := lab.Up(c.Context(), config)
	if err != nil {
		return err
	}
	spec, how, err := w.spec(c.Context(), l, r)
	if err != nil {
		return err
	}
	var first *lab.Machine
	for i := range w.count {
		spec.Name = fmt.Sprintf("%s%d", map[lab.Kind]string{"": "m", lab.Container: "c"}[spec.Kind], i+1)
		m, err := l.Add(spec)
		if err != nil {
			return err
		}
		if first == nil {
			first = m
		}
		fmt.Fprintf(c.OutOrStdout(), "%s  %s\n", m.Name, m.MAC())
		for n, size := range m.Disks {
			fmt.Fprintf(c.OutOrStdout(), "    %s  %d GiB\n", m.DataID(n), size>>30)
		}
	}
	fmt.Fprintf(c.OutOrStdout(), "Lab %s is up (%s).\n", l.Name(), how)
	if spec.Kind == lab.Container {
		for _, text := range l.Shortages(w.count) {
			fmt.Fprintln(c.ErrOrStderr(), "warning:", text)
		}
	}
	if program, err := lab.FindEmulator(); err == nil && how == "tcg" && lab.Slow(c.Context(), program) {
		fmt.Fprintln(c.ErrOrStderr(),
			"Its machines are emulated, and the installed QEMU is slow. To get a faster one: roost lab emulator")
	}
	if first != nil {
		fmt.Fprintf(c.OutOrStdout(),
			"It has no boot server yet. To make %s the first controller of a site:\n\n%s",
			first.Name, Next(l.Name(), first.Name, first.MAC(), w.depot))
	}
	return nil
}

// spec returns the specification of each machine, and how it runs.
func (w *upOptions) spec(ctx context.Context, l *lab.Lab, r *depot.Release) (spec lab.Spec, how string, err error) {
	spec = lab.Spec{Memory: w.memory << 20, Disk: w.disk << 30, DiskFaults: w.diskFaults, TPM: w.tpm}
	if w.secondNetwork {
		spec.ExtraNICs = 1
		spec.ExtraBridge = lab.SecondBridge
	}
	for _, gigabytes := range w.disks {
		spec.Disks = append(spec.Disks, gigabytes<<30)
	}
	if w.arm64 {
		spec.Architecture = lab.Arm64
		return spec, "emulated Arm", nil
	}
	if r == nil {
		return spec, l.Accelerator(), nil
	}
	spec.Kind = lab.Container
	spec.Root, err = l.Unpack(ctx, r)
	return spec, "native speed", err
}

// Next returns the commands, one on each line, that make a machine the first controller of a site after roost lab up.
func Next(name, machine, mac, depot string) string {
	in := labCommand(name)
	from := ""
	if depot != depotPath {
		from = " --depot " + depot
	}
	return strings.Join([]string{
		"  roost site init out/mysite --name mysite --address " + lab.Controller + "/24 --mac " + mac + " --replace",
		"  " + in + " power " + machine + " on",
		"  " + in + " exec -- roost pxe serve --seed out/mysite/site.yaml" + from,
		"  " + in + " exec -- roost host list", "",
	}, "\n")
}

// labCommand returns the command whose verbs apply to the lab with a name.
func labCommand(name string) string {
	if name == defaultName {
		return "roost lab"
	}
	return "roost lab --name " + name
}

// firmwareKeys reads the signature lists of a key set, or of its exported public keys.
func firmwareKeys(dir string) (_ *lab.Keys, err error) {
	read := func(use string) ([]byte, error) { return os.ReadFile(filepath.Join(dir, use+".esl")) }
	if _, err := read(keys.DB); err != nil {
		set, err := keys.Open(dir)
		if err != nil {
			return nil, err
		}
		read = set.SignatureList
	}
	k := &lab.Keys{}
	for use, list := range map[string]*[]byte{keys.PK: &k.PK, keys.KEK: &k.KEK, keys.DB: &k.DB} {
		*list, err = read(use)
		if err != nil {
			return nil, err
		}
	}
	return k, nil
}

func status(open opener) *cobra.Command {
	c := &cobra.Command{Use: "status", Short: "List the machines of the lab", Args: cli.Exact(0)}
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		l, err := open()
		if err != nil {
			return err
		}
		machines, err := l.Machines()
		if err != nil {
			return err
		}
		t := cli.Table{
			Head: []string{"NAME", "KIND", "POWER", "MAC", "CONSOLE LOG", "BMC"}, Wide: []string{"CONSOLE LOG", "BMC"},
		}
		var value []map[string]string
		for _, m := range machines {
			power := "off"
			if m.Running() {
				power = "on"
			}
			url := m.BMC().URL()
			t.Rows = append(t.Rows, []string{m.Name, string(m.Kind), power, m.MAC(), m.ConsoleLog(), cmp.Or(url, "-")})
			value = append(value, map[string]string{"name": m.Name, "kind": string(m.Kind), "power": power,
				"mac": m.MAC(), "disk": filepath.Clean(m.DiskPath()), "consoleLog": m.ConsoleLog(), "bmc": url})
		}
		t.Value = value
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
