package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/forward"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/tunnel"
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
		Short: "Forward a local port to a VM, a service, a BMC or an API of a site",
		Long: "Listen on the loopback, and connect each client to a target at the site, until interrupted. Every " +
			"user of this computer can connect to that port. The site resolves the target, checks your role, and " +
			"records the target in its audit log, directly or through the hub:\n\n" +
			"  vm/NAME:PORT                 a VM, for operators\n" +
			"  service/NAMESPACE/NAME:PORT  a service's pod, for editors of its namespace\n" +
			"  bmc/HOST[:PORT]              a BMC (default: its web interface), for admins\n" +
			"  openstack                    a proxy for OpenStack's clients, for all roles\n\n" +
			"A VM needs a floating IP, or a NIC in a network in which the controllers have an address. If another " +
			"DHCP server assigns its address, the guest must report that, by QEMU's guest agent or cloud-init. You " +
			"can have 100 open connections to a site. Through the hub, you can run this command 7 times at once, and " +
			"each use of --stdio counts.\n\n" +
			"The targets api, kubernetes and ssh are services of the active controller, which authenticate their " +
			"clients themselves. They are reached only through the hub. The hub sees only encrypted bytes.",
		Example: "  roost site forward vm/till:3389 --port 3389 --site hub:berlin-1\n" +
			"  roost site forward service/shop/web:80\n" +
			"  ssh -o ProxyCommand='roost site forward vm/%h:%p --stdio' debian@web\n" +
			"  roost site forward kubernetes --site hub:berlin-1\n" +
			"  roost site forward ssh --site hub:berlin-1",
		Args: cli.Exact(1), ValidArgs: append(api.CallTargets(), string(tunnel.OpenStack)),
	}
	port := c.Flags().Uint16("port", 0, fmt.Sprintf(
		"local port (default: %d for api, 6443 for kubernetes, 2222 for ssh, and otherwise a free one)", api.Port))
	stdio := c.Flags().Bool("stdio", false, "carry one connection on standard input and output, for ssh's ProxyCommand")
	c.RunE = func(c *cobra.Command, args []string) error {
		if *stdio && c.Flags().Changed("port") {
			return cli.Usage(c, errors.New("want --port or --stdio, not both"))
		}
		standard, isCall := map[string]uint16{"api": api.Port, "kubernetes": 6443, "ssh": 2222}[args[0]]
		if !isCall {
			return forwardTunnel(c, args[0], *port, *stdio)
		}
		if !c.Flags().Changed("port") {
			*port = standard
		}
		return forwardCall(c, args[0], *port, *stdio)
	}
	return c
}

// forwardCall forwards to a service of the active controller, with a call through the hub for each connection.
func forwardCall(c *cobra.Command, target string, port uint16, stdio bool) error {
	name, _ := c.Flags().GetString("site")
	own, err := loadContext(c, "hub:"+strings.TrimPrefix(siteName(name), "hub:"))
	if err != nil {
		return err
	}
	join := func(ctx context.Context, local tunnel.Conn) error {
		remote, err := own.Call(ctx, target)
		if err != nil {
			return errors.New(err.Error()) // as in release 0.4, not even a denial ends the command
		}
		link.Join(ctx, local, remote)
		return nil
	}
	if stdio {
		return join(c.Context(), forward.Stdio(c.InOrStdin(), c.OutOrStdout()))
	}
	listener, err := forward.Listen(port)
	if err != nil {
		return err
	}
	defer listener.Close()
	_, err = fmt.Fprintf(c.OutOrStdout(), "Forwarding localhost:%d to %s of site %s; Ctrl-C ends it.\n",
		listener.Addr().(*net.TCPAddr).Port, target, own.Site)
	if err != nil {
		return err
	}
	return forward.Serve(c.Context(), listener, c.ErrOrStderr(), join)
}

// forwardTunnel forwards to a target that the site resolves.
func forwardTunnel(c *cobra.Command, text string, port uint16, stdio bool) error {
	target, err := tunnel.ParseTarget(text)
	if errors.Is(err, tunnel.ErrSyntax) {
		err = fmt.Errorf("%w, or through the hub %s", err, cli.Either(api.CallTargets()))
	}
	if err != nil {
		return cli.Usage(c, fmt.Errorf("cannot forward to %q: %w", text, err))
	}
	if target.Kind == tunnel.OpenStack && (stdio || target.Port != 0) {
		return cli.Usage(c, errors.New("openstack is a proxy for all of its ports; omit the port and --stdio"))
	}
	own, site, err := connectWithContext(c)
	if err != nil {
		return err
	}
	defer site.Close()
	tunnels := site.Tunnels()
	defer tunnels.Close()
	if stdio {
		return forward.Once(c.Context(), tunnels, target, forward.Stdio(c.InOrStdin(), c.OutOrStdout()))
	}
	address, err := tunnels.Check(c.Context(), target)
	if err != nil {
		return err
	}
	listener, err := forward.Listen(port)
	if err != nil {
		return err
	}
	defer listener.Close()
	handler := forward.To(tunnels, target)
	message := fmt.Sprintf("Forwarding %s to %s of site %s; Ctrl-C ends it.\n", listener.Addr(), target, own.Site)
	switch target.Kind {
	case tunnel.BMC:
		if target.Port == 0 {
			message += fmt.Sprintf("Open https://%s/\n", listener.Addr())
		}
	case tunnel.OpenStack:
		handler = forward.Proxy(tunnels, address)
		message += fmt.Sprintf("Run this in the shell of OpenStack's client; the proxy reaches nothing else:\n"+
			"export https_proxy=http://%s HTTPS_PROXY=http://%[1]s no_proxy= NO_PROXY=\n", listener.Addr())
	}
	if _, err := io.WriteString(c.OutOrStdout(), message); err != nil {
		return err
	}
	return forward.Serve(c.Context(), listener, c.ErrOrStderr(), handler)
}
