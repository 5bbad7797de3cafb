package command

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/images"
)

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

func handoverCommand() *cobra.Command {
	var check bool
	const what = "Make another controller the active one"
	handover := &cobra.Command{
		Use:   "handover [HOST]",
		Short: what,
		Long: what + ": HOST, or one that the site chooses. The active controller makes all\n" +
			"changes of the site and serves new machines; the others are ready to take over. If it fails, one of them does so\n" +
			"by itself. Hand over before you switch the active controller off, or remove it from the site.",
		Example:           "  roost site handover\n  roost site handover controller-1 --check",
		Args:              atMostOne,
		ValidArgsFunction: first(hosts),
	}
	handover.Flags().BoolVar(&check, "check", false, "only check whether the other controller can take over now")
	handover.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		want := api.Handover{Check: check}
		if len(args) > 0 {
			want.Host = args[0]
		}
		done, err := site.Handover(c.Context(), want)
		if err != nil {
			return err
		}
		if check {
			fmt.Fprintf(c.OutOrStdout(), "Controller %s can take over from %s.\n", done.Host, done.From)
			return nil
		}
		fmt.Fprintf(c.OutOrStdout(), "Controller %s has taken over from %s.\n", done.Host, done.From)
		return nil
	}
	return handover
}

func atMostOne(c *cobra.Command, args []string) error {
	if len(args) > 1 {
		return &UsageError{c, fmt.Errorf("want %s", c.UseLine())}
	}
	return nil
}
