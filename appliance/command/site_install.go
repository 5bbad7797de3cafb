package command

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/configfile"
	"roost/appliance/command/follow"
	"roost/appliance/command/jsonfile"
	"roost/appliance/command/ledger"
	"roost/appliance/command/rootkey"
	"roost/appliance/setup"
	"roost/appliance/trust"
	"roost/images"
)

// machineFlags select a waiting machine, and approve its installation.
type machineFlags struct {
	fingerprint, code, disk, nic string
	rootKey, recoveryKey         string
	wipe, yes, again, force      bool
	wait                         cli.Wait

	runs func(context.Context) bool // reports whether an earlier installation has finished; may be nil
}

// errRuns ends the wait for a machine that was restarting from its disk.
var errRuns = errors.New("the site is running")

func (m *machineFlags) define(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&m.fingerprint, "machine", "", "fingerprint of the machine: the 8 `words` on its screen")
	f.StringVar(&m.code, "code", "", "code on the screen of a machine that has booted a published medium (default: ask)")
	f.StringVar(&m.disk, "disk", "", "disk to install to (default: the smallest that is large enough)")
	f.BoolVar(&m.wipe, "wipe", false, "install even if the disk contains data, and erase that data")
	f.StringVar(&m.nic, "nic", "", "name or MAC address of the NIC for the site's address (default: the connected one)")
	f.StringVar(&m.rootKey, "root-key", "", "file with the site's root key (default: root.key next to the site file)")
	f.StringVar(&m.recoveryKey, "recovery-key", "", "file with a recovery key of the fleet, which opens the root key")
	f.BoolVar(&m.yes, "yes", false, "do not ask for confirmation")
	m.wait.Define(c, "wait until the machine has booted the medium")
}

// args parses --machine before it counts the arguments, which include any words without quotes.
func (m *machineFlags) args(least int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) (err error) {
		if c.Flags().Changed("machine") {
			if m.fingerprint, err = setup.ParseFingerprint(m.fingerprint); err != nil {
				return cli.Usage(c, err)
			}
		}
		return cli.Between(least, 2)(c, args)
	}
}

// assign returns the file of a new site for a machine, and the machine's assignment.
func (m *machineFlags) assign(machine *setup.Machine, site *trust.SiteFile) (*trust.SiteFile, *api.Assignment, error) {
	file, err := machine.Bind(site, m.nic)
	if err = cmp.Or(err, machine.CheckComponents(&site.Config)); err != nil {
		return nil, nil, err
	}
	file.First.Disk, file.First.Wipe = cmp.Or(m.disk, file.First.Disk), m.wipe || file.First.Wipe
	file.Config.SetDefaults()
	a, err := machine.Assign(file)
	return file, a, err
}

// await calls try until it succeeds, or only once without --wait. After a timeout, it returns the last error of try.
func (m *machineFlags) await(c *cobra.Command, try func(context.Context) error) error {
	if !m.wait.On {
		return try(c.Context())
	}
	var last error
	options := follow.Options{Timeout: m.wait.Timeout, MinPause: 2 * time.Second}
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		if last != nil && m.runs != nil && m.runs(ctx) {
			return follow.Failed(errRuns), nil
		}
		err := try(ctx)
		if err == nil || api.Denied.In(err) {
			return follow.Progress{Done: true}, err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		return follow.Step("Waiting for the machine. Boot it from the medium."), nil
	})
	if follow.TimedOut(err) {
		return cmp.Or(last, err)
	}
	return err
}

// dial connects directly to the machine at an address, verifies --machine, and asks for the code if it is needed.
func (m *machineFlags) dial(c *cobra.Command, address string, key *ecdsa.PrivateKey) (out *setup.Client, err error) {
	address, _, _ = strings.Cut(strings.TrimPrefix(address, "https://"), "/") // the screen shows a prefix length
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), strconv.Itoa(api.Port))
	}
	dialer := net.Dialer{Timeout: 5 * time.Second}
	err = m.await(c, func(ctx context.Context) (err error) {
		out, err = setup.Dial(ctx, func(ctx context.Context) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		}, key)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w; boot it from the medium, and give the address on its screen or add --wait", err)
	}
	if words := setup.Fingerprint(out.Key); cmp.Or(m.fingerprint, words) != words {
		return nil, fmt.Errorf("cannot use the machine at %s: its fingerprint is %q; compare that with the screen",
			address, words)
	}
	out.Code = m.code
	if _, err = out.Status(c.Context()); errors.Is(err, setup.ErrCode) && m.code == "" && cli.Terminal(c) != nil {
		out.Code = cli.Ask(c, "Code on the machine's screen:")
		_, err = out.Status(c.Context())
	}
	if errors.Is(err, setup.ErrCode) && out.Code == "" {
		err = fmt.Errorf("%w; add --code", err)
	} else if errors.Is(err, setup.ErrCode) {
		err = fmt.Errorf("cannot use the machine at %s: the code is wrong; compare it with the screen", address)
	}
	return out, err
}

func siteInstallCommand() *cobra.Command {
	var flags machineFlags
	c := &cobra.Command{
		Use:   "install [DIR [ADDRESS] | hub:NAME]",
		Short: "Install the first controller of a site from a medium",
		Long: "Connect to a machine that has booted a medium, show its disks and its fingerprint, and install it when " +
			"you confirm. The command waits until the site runs. If it is interrupted, the machine continues.\n\n" +
			"DIR is the directory from roost site init. ADDRESS is on the machine's screen; the default is the " +
			"controller's address, which a medium from roost site medium uses.\n\n" +
			"hub:NAME and --all install sites from roost site add through the hub, on the computer that has added " +
			"them. Another admin needs --recovery-key and --machine.",
		Example: "  roost site install mysite --wait\n  roost site install mysite 192.0.2.57\n" +
			"  roost site install hub:berlin-1\n  roost site install --all --wait",
		Args: flags.args(0),
	}
	flags.define(c)
	all := c.Flags().Bool("all", false, "install each planned site of the fleet whose machine is calling")
	c.Flags().BoolVar(&flags.again, "again", false, "start a site that has run before again, empty")
	c.Flags().BoolVar(&flags.force, "force", false,
		"install although the site's address is not in the subnet from DHCP")
	for _, name := range []string{"machine", "disk", "wipe", "nic", "root-key", "recovery-key", "again"} {
		c.MarkFlagsMutuallyExclusive("all", name)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if *all != (len(args) == 0) || len(args) == 2 && strings.HasPrefix(args[0], "hub:") {
			return cli.Usage(c, errors.New("want DIR [ADDRESS], hub:NAME or --all"))
		}
		if *all {
			return withHub(flags.installAll)(c, nil)
		}
		if name, remote := strings.CutPrefix(args[0], "hub:"); remote {
			return withHub(flags.installPlanned)(c, []string{name})
		}
		return flags.installDirectly(c, args[0], strings.Join(args[1:], ""))
	}
	return c
}

func (m *machineFlags) installDirectly(c *cobra.Command, path, address string) error {
	file, dir, err := configfile.ReadSite(c, path)
	if err != nil {
		return err
	}
	keyFile := cmp.Or(m.rootKey, filepath.Join(dir, "root.key"))
	key, text, err := rootkey.Read(c, keyFile)
	if err != nil {
		return err
	}
	own := &client.Context{
		Site: file.Name, URL: file.Controller, Root: file.Root, Certificate: file.Root, Key: string(text),
	}
	known, _, err := client.Load(file.Name)
	if err == nil && known.Root == file.Root {
		own = known
		own.Controllers = append(own.Controllers, own.URL, file.Controller) // the file may have been edited
	}
	i := &installation{
		log:     &progressLog{w: c.ErrOrStderr()},
		connect: func(context.Context) (*client.Client, error) { return own.Client() },
	}
	if i.root, err = rootkey.Open(c, own, keyFile); err != nil {
		return err
	}
	grants, err := ledger.ReadGrants(dir, file.Root)
	if err != nil {
		return err
	}
	m.runs = func(ctx context.Context) bool {
		return len(grants.Authorities) > 0 && !grants.Installed && inService(ctx, i.connect, "") == nil
	}
	switch runs := inService(c.Context(), i.connect, "") == nil; {
	case runs && (grants.Installed || len(grants.Authorities) == 0):
		return fmt.Errorf("cannot install site %s: it is running; boot further machines from a new medium of roost "+
			"site medium, which has its present addresses, and add them with roost host approve", file.Name)
	case grants.Installed && !m.again:
		return fmt.Errorf("cannot install site %s: it has run before; restore it with roost site replace, or start it "+
			"again without its data with --again", file.Name)
	case !runs:
		u, _ := url.Parse(file.Controller) // validated
		i.machine, err = m.dial(c, cmp.Or(address, u.Host), key)
		if errors.Is(err, errRuns) {
			break
		} else if err != nil {
			return err
		}
		defer i.machine.Close()
		if err := m.runDirectly(c, i, file, grants); err != nil {
			return err
		}
	}
	grants.Installed = true
	fmt.Fprintf(c.OutOrStdout(), "Site %s is running. Remove the medium, and store %s offline.\n", file.Name, keyFile)
	if err := jsonfile.Write(dir, ledger.GrantsFile, grants); err != nil || own != known {
		return err
	}
	fmt.Fprint(c.OutOrStdout(), "Open its console:\n\n")
	return cmp.Or(c.Flags().Set("site", file.Name), linkOptions{format: "table"}.run(c))
}

func (m *machineFlags) runDirectly(c *cobra.Command, i *installation, file *trust.SiteFile, grants *ledger.Grants) error {
	i.assign = func(machine *setup.Machine) (*api.Assignment, images.Version, error) {
		_, a, err := m.assign(machine, file)
		return a, machine.Release.Version, err
	}
	i.approve = func(machine *setup.Machine, a *api.Assignment) error {
		fmt.Fprint(c.ErrOrStderr(), describeMachine(machine, i.machine.Key), "\n", describeAssignment(machine, a))
		if address, _ := setup.AddressOf(&a.Config, file.Controller); !m.force && a.Config.Network == nil &&
			machine.InOtherSubnet(address) {
			return fmt.Errorf("cannot use address %s: DHCP has put the machine into another subnet; correct the site "+
				"file, or add --force", address)
		}
		if m.yes && m.fingerprint == "" {
			return errors.New("cannot use --yes without --machine: the fingerprint must be compared with the screen")
		}
		return cli.Confirm(c, m.yes, "Is this the fingerprint on its screen, and may the disk be erased?")
	}
	i.record = func(_ context.Context, machine *setup.Machine, a *api.Assignment) (_ []byte, err error) {
		grants.Installed = false
		a.Retired, err = grants.Add(machine)
		return nil, err
	}
	i.resumes = len(grants.Authorities) > 0
	return i.run(c.Context())
}
