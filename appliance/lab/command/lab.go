// Package command is what a user types to a lab: the verbs of roost lab.
package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/depotarg"
	"roost/appliance/lab"
	"roost/images/depot"
	"roost/images/keys"
)

// Lab holds the verbs for a lab.
func Lab() *cobra.Command {
	var name string
	open := func() (*lab.Lab, error) { return lab.Open(lab.Config{Name: name}) }
	down := &cobra.Command{
		Use: "down", Short: "Power every machine off and remove the lab, disks included", Args: cli.Exact(0),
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
				"Lab %s is gone, disks included. Sites that were made in it are still known here: see roost site list.\n",
				name,
			)
			return nil
		},
	}
	c := cli.Noun("lab",
		"A virtual site on this computer: virtual machines with real firmware, or containers, on a private network",
		up(&name), status(open), console(open), power(open), inside(open), emulatorCommand(), down)
	c.PersistentFlags().StringVar(&name, "name", defaultName, "name of the lab")
	return c
}

const (
	defaultName = "lab"
	depotPath   = "out/depot" // where roost build publishes and roost pxe serve looks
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
			machines, _ := l.Machines() // none is offered where they cannot be read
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
	return &cobra.Command{
		Use: "power MACHINE on|off|reset|shutdown", Short: "Press a machine's buttons; off pulls the plug",
		Args:              cli.Exact(2),
		ValidArgsFunction: open.complete("on", "off", "reset", "shutdown"),
		RunE: func(c *cobra.Command, args []string) error {
			m, err := open.machine(args[0])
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
			return &cli.UsageError{Command: c, Err: fmt.Errorf("cannot do %q: want on, off, reset or shutdown",
				args[1])}
		},
	}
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
			return m.Console(c.Context(), c.InOrStdin(), c.OutOrStdout())
		},
	}
}

func inside(open opener) *cobra.Command {
	var in string
	c := &cobra.Command{
		Use: "exec -- COMMAND [ARG...]", Short: "Run a command inside the lab's network, or in a container with --in",
		Args: cobra.MinimumNArgs(1),
		Long: "Run a command inside the lab's network, where its machines are and the lab's own side is called " +
			lab.Bridge + "; or, with\n" +
			"--in, in a container. The command roost is this one, also where it is not on PATH; bash gives a shell there.",
		Example: "  roost lab exec -- roost pxe serve --seed out/mysite/site.yaml\n  roost lab exec -- roost host list",
		RunE: func(c *cobra.Command, args []string) error {
			l, err := open()
			if err != nil {
				return err
			}
			program := args[0]
			if program == "roost" {
				if program, err = os.Executable(); err != nil {
					return fmt.Errorf("cannot run roost: %v", err)
				}
			}
			cmd := exec.CommandContext(c.Context(), program, args[1:]...)
			if in != "" {
				m, err := l.Machine(in)
				if err != nil {
					return err
				}
				if cmd, err = m.Command(c.Context(), args...); err != nil {
					return err
				}
			}
			cmd.Stdin, cmd.Stdout, cmd.Stderr = c.InOrStdin(), c.OutOrStdout(), c.ErrOrStderr()
			if err := l.Start(cmd); err != nil {
				return fmt.Errorf("cannot run %s: %v", args[0], err)
			}
			return ended(cmd.Wait())
		},
	}
	c.Flags().StringVar(&in, "in", "", "the container to run it in, as root there")
	cli.Offer(c, "in", open.complete())
	return c
}

func ended(err error) error {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	if s, ok := exit.Sys().(syscall.WaitStatus); ok && s.Signaled() {
		return &cli.ExitError{Status: 128 + int(s.Signal())}
	}
	return &cli.ExitError{Status: exit.ExitCode()}
}

// wanted is what roost lab up is asked to make.
type wanted struct {
	count          int
	memory, disk   int64   // MiB and GiB of each machine
	disks          []int64 // GiB of each further disk of a machine
	kind           string
	keys           string // key set for the firmware
	depot, release string // what containers run
}

func up(name *string) *cobra.Command {
	var w wanted
	c := &cobra.Command{
		Use: "up", Short: "Make the lab, its network and its machines, powered off", Args: cli.Exact(0),
		Long: "Make the lab, its network and its machines, powered off. What is there already stays.\n\n" +
			"Machines are virtual (m1, m2 …): real firmware, an empty disk, a kernel of their own. Or they are containers (c1, c2 …):\n" +
			"systemd of a release from a depot, on this computer's kernel, at its full speed. Containers join the same site, but have no\n" +
			"firmware, and updates leave them the kernel that they have. Both kinds may be in one lab.\n\n" +
			"Both boot from the lab's network, where nothing answers them until a boot server runs there:\n\n" +
			Next(defaultName, "m1", "MAC", depotPath),
		RunE: func(c *cobra.Command, _ []string) error { return w.make(c, *name) },
	}
	c.Flags().StringVar(&w.kind, "kind", string(lab.VirtualMachine), "what the machines are: vm or container")
	c.Flags().StringVar(&w.depot, "depot", depotPath, "depot with the release that containers run")
	c.Flags().
		StringVar(&w.release, "release", "",
			"which release of the depot: digest, version or NAME:VERSION; the newest when empty")
	c.Flags().
		Int64SliceVar(&w.disks, "data-disk", nil,
			"size in `GiB` of a further disk of each machine (sparse); may be given several times")
	c.Flags().IntVarP(&w.count, "machines", "n", 2, "number of machines")
	c.Flags().Int64Var(&w.memory, "memory", 2048, "memory of each machine in MiB")
	c.Flags().Int64Var(&w.disk, "disk", 32, "disk of each machine in GiB (sparse)")
	c.Flags().StringVar(&w.keys, "keys", "", "key set whose Secure Boot keys the machines' firmware enforces")
	cli.Offer(c, "kind", cobra.FixedCompletions([]string{string(lab.VirtualMachine), string(lab.Container)},
		cobra.ShellCompDirectiveNoFileComp))
	return c
}

func (w *wanted) make(c *cobra.Command, name string) error {
	if w.count < 1 {
		return &cli.UsageError{Command: c, Err: fmt.Errorf("cannot make a lab of %d machines: want 1 or more",
			w.count)}
	}
	if w.kind != string(lab.VirtualMachine) && w.kind != string(lab.Container) {
		return &cli.UsageError{Command: c, Err: fmt.Errorf("cannot make a %q: want vm or container", w.kind)}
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
		return w.raise(c, config, nil)
	}
	return depotarg.WithRelease(c, w.depot, w.release, func(r *depot.Release) error { return w.raise(c, config, r) })
}

// raise makes the lab and its machines; containers run the release.
func (w *wanted) raise(c *cobra.Command, config lab.Config, r *depot.Release) error {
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
	if program, err := lab.FindEmulator(); err == nil && how == "tcg" && lab.Slow(c.Context(), program) {
		fmt.Fprintln(c.ErrOrStderr(),
			"Its machines are emulated, and this computer's QEMU is slow at that. To get a faster one: roost lab emulator")
	}
	if first != nil {
		fmt.Fprintf(c.OutOrStdout(),
			"Nothing answers its machines yet. To make %s the first controller of a site:\n\n%s",
			first.Name, Next(l.Name(), first.Name, first.MAC(), w.depot))
	}
	return nil
}

// spec says what each machine is made of, and how fast it will run.
func (w *wanted) spec(ctx context.Context, l *lab.Lab, r *depot.Release) (spec lab.Spec, how string, err error) {
	spec = lab.Spec{Memory: w.memory << 20, Disk: w.disk << 30}
	for _, gigabytes := range w.disks {
		spec.Disks = append(spec.Disks, gigabytes<<30)
	}
	if r == nil {
		return spec, l.Accelerator(), nil
	}
	spec.Kind = lab.Container
	spec.Root, err = l.Unpack(ctx, r)
	return spec, "native speed", err
}

// Next is what to type after roost lab up, a command on each line: it makes a machine the first controller of a site,
// with a release from a depot.
func Next(name, machine, mac, depot string) string {
	in := "roost lab"
	if name != defaultName {
		in += " --name " + name
	}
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

// firmwareKeys reads what firmware enrols from a key set.
func firmwareKeys(dir string) (*lab.Keys, error) {
	set, err := keys.Open(dir)
	if err != nil {
		return nil, err
	}
	k := &lab.Keys{}
	for use, list := range map[string]*[]byte{keys.PK: &k.PK, keys.KEK: &k.KEK, keys.DB: &k.DB} {
		if *list, err = set.SignatureList(use); err != nil {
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
		t := cli.Table{Head: []string{"NAME", "KIND", "POWER", "MAC", "CONSOLE LOG"}, Wide: []string{"CONSOLE LOG"}}
		var value []map[string]string
		for _, m := range machines {
			power := "off"
			if m.Running() {
				power = "on"
			}
			t.Rows = append(t.Rows, []string{m.Name, string(m.Kind), power, m.MAC(), m.ConsoleLog()})
			value = append(value, map[string]string{"name": m.Name, "kind": string(m.Kind), "power": power,
				"mac": m.MAC(), "disk": filepath.Clean(m.DiskPath()), "consoleLog": m.ConsoleLog()})
		}
		t.Value = value
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
