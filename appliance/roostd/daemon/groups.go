package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/linux/vip"
	"roost/appliance/manager/service/group"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
)

// serviceGroups returns the agent for the service groups of the running release.
func (d *daemon) serviceGroups(
	id *trust.Identity, site *client.Client, components *component.Agent,
) (*group.Agent, error) {
	config := group.AgentConfig{
		Root: d.root, BootID: d.bootID, Systemd: &linux.Jobs{}, Reload: d.machine.ReloadUnits, Log: d.log,
		Unlinked: linux.StandInAddresses,
		Ceph: func(ctx context.Context) (*api.Credentials, error) {
			return site.Join(ctx, api.Ceph, api.CredentialRequest{Schema: 1})
		},
		Changed: func(name string) {
			if name == spec.CloudGroup {
				components.Restart()
			}
		},
		Watchdogs: func(ctx context.Context, on bool) error {
			_, err := d.machine.Run(ctx, nil, "systemctl", "service-watchdogs", strconv.FormatBool(on))
			return err
		},
	}
	found, err := durable.ReadJSON(os.ReadFile, filepath.Join(d.root, images.ServicesPath), &config.Services)
	if found && err == nil {
		config.Site, err = d.poller(id, site)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot run the image's service groups: %w", err)
	}
	return group.NewAgent(config)
}

// hostWorkloads are the workloads of components and the instances of service groups.
type hostWorkloads struct {
	components *component.Agent
	groups     *group.Agent
}

func (w hostWorkloads) Drain(ctx context.Context, force bool) []string {
	return append(w.components.Drain(ctx, force), w.groups.Remaining()...)
}

func (w hostWorkloads) Uncordon(ctx context.Context) error {
	w.groups.Uncordon()
	return w.components.Uncordon(ctx)
}

func (w hostWorkloads) impact(ctx context.Context) api.RestartImpact {
	return w.components.AskStop(ctx).Add(w.groups.Impact())
}

// Address holds the address of a service group's instance, which its unit has in the environment.
func Address(ctx context.Context, log *slog.Logger) error {
	prefix, err := netip.ParsePrefix(os.Getenv("ROOST_PREFIX"))
	if err != nil {
		return fmt.Errorf("cannot hold the address in ROOST_PREFIX: %w", err)
	}
	return vip.Hold(ctx, prefix, os.Getenv("ROOST_PROBE") != "false", log, func() {
		if err := (linux.Machine{}).Notify(true, "holding "+prefix.String()); err != nil {
			log.Warn("cannot notify systemd", "error", err)
		}
	})
}
