package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/spec"
	"roost/images"
)

// hostAction does one thing to one host, and returns the host to print; nil to print nothing.
type hostAction func(c *cobra.Command, site *client.Client, host string) (*api.Host, error)

// onHost returns a verb that runs an action on one host and prints the host.
func onHost(use, shortHelp string, do hostAction) *cobra.Command {
	v := &cobra.Command{Use: use, Short: shortHelp, Args: Exact(1), ValidArgsFunction: first(hosts)}
	format := WideFlag(v)
	v.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		h, err := do(c, site, args[0])
		if err != nil {
			return err
		}
		if h == nil {
			return nil
		}
		return printHost(c, h, *format)
	}
	return v
}

func printHost(c *cobra.Command, h *api.Host, format string) error {
	t := hostTable([]api.Host{*h})
	t.Value = h
	return t.Print(c.OutOrStdout(), format)
}

func hostTable(hosts []api.Host) Table {
	t := Table{Value: hosts,
		Head: []string{
			"NAME", "PERSONALITY", "STATE", "RELEASE", "UPDATE", "PHASE", "ADMINISTRATIVE", "OPERATIONAL",
			"AVAILABILITY", "SLOT", "SEEN", "FINGERPRINT", "MAC", "SERIAL", "ADDRESS", "REASON", "LOGS",
		},
		Wide: []string{
			"PHASE", "ADMINISTRATIVE", "OPERATIONAL", "AVAILABILITY", "SLOT", "SEEN", "FINGERPRINT", "MAC", "SERIAL",
			"ADDRESS", "LOGS",
		},
	}
	byName := func(a, b api.Host) int { // compared as versions, worker-2 comes before worker-10
		return cmp.Or(images.Version(a.Name).Compare(images.Version(b.Name)), strings.Compare(a.Name, b.Name))
	}
	for _, h := range slices.SortedFunc(slices.Values(hosts), byName) {
		release, update := "-", "-"
		if r := h.Software.Running; r != nil {
			release = r.Name + " " + string(r.Version)
		}
		if h.Software.Phase != "" && h.Software.Phase != "idle" {
			update = fmt.Sprintf("%s %d%%", h.Software.Phase, h.Software.Progress)
		}
		if h.Software.Trial {
			release += " (trial)"
		}
		t.Rows = append(t.Rows, []string{
			h.Name, dash(string(h.Personality)), hostState(h), release, update, string(h.Phase),
			string(h.Administrative),
			string(h.Operational), string(h.Availability), dash(h.Software.Slot), ago(h.LastSeen),
			short(h.Fingerprint.Hex()), dash(cmp.Or(h.BootMAC, cmp.Or(h.MACs...))), dash(h.Serial),
			dash(cmp.Or(h.Addresses...)), dash(h.Reason), dash(whyFailed(&h)),
		})
	}
	return t
}

// hostState returns the most important one of a host's phase and its three states.
func hostState(h api.Host) string {
	switch {
	case h.Availability == api.Offline:
		return string(h.Availability)
	case h.Phase != api.InService:
		return string(h.Phase)
	case h.Administrative == api.Locked:
		return string(h.Administrative)
	case h.Lock != nil:
		return "locking"
	}
	return string(h.Availability)
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func hostListCommand() *cobra.Command {
	list := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the site's machines and their states",
		Args:    Exact(0),
	}
	format := WideFlag(list)
	all := allSitesFlag(list)
	watch := list.Flags().BoolP("watch", "w", false, "print the list again after every change, until interrupted")
	list.MarkFlagsMutuallyExclusive("watch", allSites)
	list.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			return atEverySite(c, *format,
				hostTable, func(ctx context.Context, site *client.Client) ([]api.Host, error) {
					hosts, _, err := site.Hosts(ctx)
					return hosts, err
				})
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		show := func() (int64, error) {
			hosts, revision, err := site.Hosts(c.Context())
			if err != nil {
				return 0, err
			}
			return revision, hostTable(hosts).Print(c.OutOrStdout(), *format)
		}
		revision, err := show()
		if err != nil || !*watch {
			return err
		}
		return site.Watch(c.Context(), revision, []string{"host"}, func(api.Event) error {
			_, err := show()
			return err
		})
	}
	return list
}

// Host returns the verbs for the machines of a site.
func Host() *cobra.Command {
	return Noun(
		"host",
		"Approve, monitor and manage the machines of a site",
		hostListCommand(),
		hostShowCommand(),
		hostHealthCommand(),
		hostConfigCommand(),
		hostApproveCommand(),
		hostLogsCommand(),
		hostLockCommand(),
		hostUnlockCommand(),
		hostRestartCommand(),
		hostShutdownCommand(),
		hostRollbackCommand(),
		hostClearCommand(),
		hostForgetCommand(),
	)
}

func hostApproveCommand() *cobra.Command {
	var approval api.Approval
	var fingerprint, install, rootKey string
	var wait waitFlag
	var shares resourceFlags
	const what = "Approve a discovered machine: install it and add it to the site"
	approve := onHost("approve HOST",
		what, func(c *cobra.Command, site *client.Client, host string) (*api.Host, error) {
			if approval.Personality == "" {
				h, err := site.Host(c.Context(), host)
				if err == nil && !h.IsFormer() {
					err = noPersonality(c)
				}
				if err != nil {
					return nil, err
				}
			}
			if c.Flags().Changed(platformFlag) || c.Flags().Changed(pagesFlag) {
				resources, err := shares.parse()
				if err != nil {
					return nil, usage(c, err)
				}
				approval.Resources = resources
			}
			var err error
			if approval.Fingerprint, err = parseFingerprint(fingerprint); err != nil {
				return nil, usage(c, err)
			}
			if rootKey != "" && !approval.Personality.RunsControlPlane() {
				return nil, usage(c, errors.New("--root-key is for --personality controller"))
			}
			if approval.Release, err = findRelease(c, site, install); err != nil {
				return nil, err
			}
			if rootKey != "" {
				if approval.Authority, err = signAuthority(c, site, host, rootKey, approval.Fingerprint); err != nil {
					return nil, err
				}
			}
			h, err := site.Approve(c.Context(), host, approval)
			if err != nil || !wait.on {
				return h, err
			}
			return awaitHost(c, site, h.ID, &wait)
		})
	approve.PreRunE = func(c *cobra.Command, _ []string) error {
		if err := spec.CheckName(approval.Name); err != nil {
			return usage(c, err)
		}
		name, err := c.Flags().GetString("site")
		if err == nil {
			_, _, err = client.Load(name)
		}
		if err != nil && approval.Personality == "" { // no site can say that none is needed
			return noPersonality(c)
		}
		return nil
	}
	approve.Long = what + ".\n\n" +
		"HOST is its name, or its MAC address, serial number or IP address, as roost host list -o wide shows them.\n\n" +
		"A host that was added after the backup from which the site was restored waits here, too. It needs no flags: it\n" +
		"returns without being installed, and keeps its configuration.\n\n" +
		"To reinstall a host that is in service, remove it from the site with roost host forget, boot it from the\n" +
		"network, and approve it as a new machine.\n\n" +
		"With --personality controller, the machine joins the site's controllers. It needs --root-key, and --fingerprint\n" +
		"makes sure that the key signs for this machine.\n\n" +
		"--platform-cpus and --huge-pages together replace the site's resource settings on this host: if only one is\n" +
		"given, the other is empty. An empty --platform-cpus alone gives the host none of the site's settings."
	f := approve.Flags()
	f.StringVar((*string)(&approval.Personality), "personality", "",
		"controller, worker, storage, all-in-one or witness (required, unless the host returns to a restored site)")
	Restrict(approve, "personality", api.Personalities()...)
	f.StringVar(&approval.Name, "as", "", "name of the host; its current name when empty")
	f.StringVar(&fingerprint, "fingerprint", "",
		"approve only if the machine's key has this fingerprint, as shown on its console")
	f.StringVar(&rootKey, "root-key", "",
		"for a controller: file with the site's root key, which signs on this computer and does not leave it")
	f.StringVar(&install, "release", "",
		"release to install, NAME:VERSION or digest; the site's current release when empty")
	Offer(approve, "release", siteReleases)
	f.StringVar(&approval.Disk, "disk", "", "disk to install to; when empty, the smallest that is large enough")
	f.BoolVar(&approval.Wipe, "wipe", false, "install even if the disk holds data, which is lost")
	f.BoolVar(&approval.Vote, "vote", false, "let a worker or storage host be the witness of two controllers, too")
	shares.define(approve)
	wait.define(approve, "wait until the host is available")
	return approve
}

func noPersonality(c *cobra.Command) error {
	return usage(c, errors.New(`required flag(s) "personality" not set`))
}

func hostClearCommand() *cobra.Command {
	var release string
	const what = "Allow a host to retry a release that failed on it"
	clear := onHost("clear HOST", what, func(c *cobra.Command, site *client.Client, host string) (*api.Host, error) {
		digest, err := findRelease(c, site, release)
		if err != nil {
			return nil, err
		}
		return site.Clear(c.Context(), host, digest)
	})
	clear.Flags().StringVar(&release, "release", "", "NAME:VERSION or digest; every failed release when empty")
	Offer(clear, "release", siteReleases)
	return clear
}

func hostForgetCommand() *cobra.Command {
	const what = "Remove a host from the site and revoke its access"
	return onHost("forget HOST", what, func(c *cobra.Command, site *client.Client, host string) (*api.Host, error) {
		if err := site.Forget(c.Context(), host); err != nil {
			return nil, err
		}
		fmt.Fprintf(c.ErrOrStderr(),
			"Host %s was removed from the site. To add it again, boot it from the network and approve it.\n", host)
		return nil, nil
	})
}

// awaitHost waits until a host is available, and prints each change of its state.
func awaitHost(c *cobra.Command, site *client.Client, id string, wait *waitFlag) (*api.Host, error) {
	ctx, cancel := wait.within(c.Context())
	defer cancel()
	arrived := errors.New("arrived")
	var last string
	var h *api.Host
	look := func() error {
		var err error
		if h, err = site.Host(ctx, id); err != nil {
			return err
		}
		if step := fmt.Sprintf("%s: %s, %s %s", h.Name, h.Phase, h.Availability, h.Reason); step != last {
			last = step
			fmt.Fprintln(c.ErrOrStderr(), strings.TrimSpace(step))
		}
		if h.Phase == api.InService && h.Availability == api.Available {
			return arrived
		}
		return nil
	}
	_, revision, err := site.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	if err = look(); err == nil {
		err = site.Watch(ctx, revision, []string{"host"}, func(api.Event) error { return look() })
	}
	switch {
	case errors.Is(err, arrived):
		return h, nil
	case ctx.Err() != nil && c.Context().Err() == nil:
		return nil, fmt.Errorf("timed out after %s: %s", wait.limit, last)
	}
	return nil, err
}

func hostShowCommand() *cobra.Command {
	show := &cobra.Command{
		Use:               "show HOST",
		Short:             "Show a host's hardware, software and failures in full",
		Args:              Exact(1),
		ValidArgsFunction: first(hosts),
	}
	format := OutputFlag(show)
	all := allSitesFlag(show)
	show.RunE = func(c *cobra.Command, args []string) error {
		if *format == "table" { // the full record does not fit into a table
			*format = "yaml"
		}
		if *all {
			return findHost(c, args[0], *format)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		value, err := hostInFull(c.Context(), site, args[0])
		if err != nil {
			return err
		}
		return Table{Value: value}.Print(c.OutOrStdout(), *format)
	}
	return show
}

// fullHost is a host with its hardware.
type fullHost struct {
	*api.Host
	Logs      string         `json:"logs,omitempty"` // command that shows why the host is unhealthy
	Inventory *api.Inventory `json:"inventory"`
}

func hostInFull(ctx context.Context, site *client.Client, name string) (*fullHost, error) {
	h, err := site.Host(ctx, name)
	if err != nil {
		return nil, err
	}
	inventory, err := site.Inventory(ctx, name)
	return &fullHost{h, whyFailed(h), inventory}, err
}

// findHost shows the hosts with a name at all sites, and skips sites that have none.
func findHost(c *cobra.Command, name, format string) error {
	found, err := everySite(c, func(ctx context.Context, site *client.Client) ([]*fullHost, error) {
		h, err := hostInFull(ctx, site, name)
		switch {
		case api.NotFound.In(err) && h == nil:
			return nil, nil
		case err != nil:
			return nil, err
		}
		return []*fullHost{h}, nil
	})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(found, func(a answer[*fullHost]) bool { return a.err != nil || len(a.items) > 0 }) {
		return fmt.Errorf("cannot find host %q at any of %d sites", name, len(found))
	}
	return found.print(c, format, func([]*fullHost) Table { return Table{} })
}
