package command

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/spec"
	"roost/images"
)

func hostApproveCommand() *cobra.Command {
	var approval api.Approval
	var fingerprint, install, rootKey string
	var wait cli.Wait
	var shares resourceFlags
	const what = "Approve a discovered machine: install it and add it to the site"
	approve := hostVerb("approve HOST",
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
					return nil, cli.Usage(c, err)
				}
				approval.Resources = resources
			}
			var err error
			if approval.Fingerprint, err = parseFingerprint(fingerprint); err != nil {
				return nil, cli.Usage(c, err)
			}
			if rootKey != "" && !approval.Personality.RunsControlPlane() {
				return nil, cli.Usage(c, errors.New("--root-key is for --personality controller"))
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
			if err != nil || !wait.On {
				return h, err
			}
			return awaitHost(c, site, h.ID, &wait)
		})
	approve.PreRunE = func(c *cobra.Command, _ []string) error {
		if err := spec.CheckName(approval.Name); err != nil {
			return cli.Usage(c, err)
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
	cli.Restrict(approve, "personality", api.Personalities()...)
	f.StringVar(&approval.Name, "as", "", "name of the host; its current name when empty")
	f.StringVar(&fingerprint, "fingerprint", "",
		"approve only if the machine's key has this fingerprint, as shown on its console")
	f.StringVar(&rootKey, "root-key", "",
		"for a controller: file with the site's root key, which signs on this computer and does not leave it")
	f.StringVar(&install, "release", "",
		"release to install, NAME:VERSION or digest; the site's current release when empty")
	cli.Offer(approve, "release", completeReleases)
	f.StringVar(&approval.Disk, "disk", "", "disk to install to; when empty, the smallest that is large enough")
	f.BoolVar(&approval.Wipe, "wipe", false, "install even if the disk holds data, which is lost")
	f.BoolVar(&approval.Vote, "vote", false, "let a worker or storage host be the witness of two controllers, too")
	shares.define(approve)
	wait.Define(approve, "wait until the host is available")
	return approve
}

func noPersonality(c *cobra.Command) error {
	return cli.Usage(c, errors.New(`required flag(s) "personality" not set`))
}

// signAuthority signs the authority of a discovered machine that becomes a controller, with the root key in a file. The
// machine's key has the given fingerprint; if that is empty, the site is believed.
func signAuthority(
	c *cobra.Command, site *client.Client, host, rootKey string, fingerprint images.Digest,
) (chain string, err error) {
	name, err := c.Flags().GetString("site")
	if err != nil {
		return "", err
	}
	own, _, err := client.Load(name)
	if err != nil {
		return "", err
	}
	root, err := openRoot(own, rootKey)
	if err != nil {
		return "", err
	}
	h, err := site.Host(c.Context(), host)
	if err != nil {
		return "", err
	}
	request, err := site.AuthorityRequest(c.Context(), h.ID)
	if api.NotFound.In(err) { // the host is there, so the route is not
		return "", fmt.Errorf("cannot make host %s a controller: the site runs a release that knows one controller only; "+
			"update it first with roost update start", h.Name)
	}
	if err != nil {
		return "", err
	}
	return root.Controller(request, cmp.Or(fingerprint, h.Fingerprint), time.Now())
}

// awaitHost waits until a host is available, and prints each change of its state.
func awaitHost(c *cobra.Command, site *client.Client, id string, wait *cli.Wait) (*api.Host, error) {
	ctx, cancel := wait.WithTimeout(c.Context())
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
		return nil, fmt.Errorf("timed out after %s: %s", wait.Timeout, last)
	}
	return nil, err
}
