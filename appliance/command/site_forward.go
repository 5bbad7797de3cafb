package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
)

// siteName returns the value of --site, or else of ROOST_SITE.
func siteName(flag string) string { return cmp.Or(flag, os.Getenv("ROOST_SITE")) }

// loadContext returns the context of the site with a name. The site is reached through the hub if the name starts with
// "hub:", or if this computer has no context for it.
func loadContext(c *cobra.Command, name string) (*client.Context, error) {
	remote, forced := strings.CutPrefix(siteName(name), "hub:")
	if !forced {
		own, _, err := client.Load(name)
		if err == nil || charter.CheckName("site", remote) != nil || slices.Contains(client.Known(), remote) {
			return own, err
		}
		if _, login := hubclient.Load(); errors.Is(login, hubclient.ErrNoLogin) {
			return nil, err
		}
	}
	hub, err := connectHub(c)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(c.Context(), hub.Close)
	return hub.Site(c.Context(), remote)
}

func siteForwardCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "forward TARGET",
		Short: "Forward a local port to a site through the hub",
		Long: "Listen on the loopback, and connect each client to a service of the site's active controller, until " +
			"interrupted. TARGET is api, kubernetes or ssh. The service authenticates the client itself, and the " +
			"hub sees only encrypted bytes.",
		Example: "  roost site forward kubernetes --site hub:berlin-1\n  roost site forward ssh --site hub:berlin-1",
		Args:    cli.Exact(1), ValidArgs: api.CallTargets(),
	}
	port := c.Flags().Uint16("port", 0,
		fmt.Sprintf("local port (default: %d for api, 6443 for kubernetes, 2222 for ssh)", api.Port))
	c.RunE = func(c *cobra.Command, args []string) error {
		standard, known := map[string]uint16{"api": api.Port, "kubernetes": 6443, "ssh": 2222}[args[0]]
		if !known {
			return cli.Usage(c, fmt.Errorf("cannot forward to %q: want %s", args[0], cli.Either(api.CallTargets())))
		}
		if !c.Flags().Changed("port") {
			*port = standard
		}
		name, _ := c.Flags().GetString("site")
		own, err := loadContext(c, "hub:"+strings.TrimPrefix(siteName(name), "hub:"))
		if err != nil {
			return err
		}
		return forward(c, own, args[0], int(*port), func(port string) error {
			_, err := fmt.Fprintf(c.OutOrStdout(), "Forwarding localhost:%s to %s of site %s; Ctrl-C ends it.\n",
				port, args[0], own.Site)
			return err
		})
	}
	return c
}

// forward connects a port of the loopback to a target of a site until the command is interrupted. It calls ready with
// the port.
func forward(c *cobra.Command, own *client.Context, target string, port int, ready func(port string) error) error {
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return fmt.Errorf("cannot forward: %w", err)
	}
	defer listener.Close()
	if err := ready(strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(c.Context())
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	context.AfterFunc(ctx, func() { listener.Close() })
	for {
		local, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		} else if err != nil {
			return fmt.Errorf("cannot forward: %w", err)
		}
		calls.Go(func() {
			remote, err := own.Call(ctx, target)
			if err != nil {
				local.Close()
				fmt.Fprintln(c.ErrOrStderr(), "warning:", cli.Printable(err.Error()))
				return
			}
			link.Join(ctx, local, remote)
		})
	}
}
