package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"path/filepath"
	"strings"

	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/manager/config/settings"
	"roost/appliance/manager/host"
	"roost/appliance/setup/live"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// Render writes the generated part of /etc from the last committed configuration. systemd has read its units by then,
// so Render reloads it if the configuration affects them. A machine without a configuration that this release can use
// gets that of discovery, with DHCP, so that it can be reached and repaired.
func Render(ctx context.Context, log *slog.Logger) error {
	c, err := render("/", log)
	if err := firewall.Load(ctx, linux.Machine{}, "/", c); err != nil { // the daemon retries, and reports it
		log.Error("the network starts without a firewall", "error", err)
	}
	medium := live.Booted("/")
	if medium {
		err = errors.Join(err, live.Prepare("/"))
	}
	if c.CPU.Platform != "" || medium {
		err = errors.Join(err, linux.Machine{}.ReloadUnits(ctx))
	}
	return err
}

// render writes the files below root, and returns the configuration that it used.
func render(root string, log *slog.Logger) (*spec.Config, error) {
	c, err := config.Committed(linux.ReadOnly(filepath.Join(root, linux.StateDir)).Read)
	if err != nil {
		log.Error("the last configuration is not used", "error", err)
	}
	if c == nil {
		log.Info("no configuration; using DHCP")
		c = &spec.Config{}
	}
	if err := settings.Render(root, c); err != nil { // the daemon retries, and reports it
		log.Error("cannot apply settings", "error", err)
	}
	return c, config.Write(root, c, siteValues(root, log), log)
}

// siteValues returns the template values that describe the site and this host to the image's files.
func siteValues(root string, log *slog.Logger) map[string]string {
	id, err := trust.LoadIdentity(linux.ReadOnly(filepath.Join(root, linux.IdentityDir)))
	if err != nil {
		log.Error("cannot read the site's values for the image's templates", "error", err)
	}
	if id == nil {
		return nil
	}
	a := id.Assignment
	values := map[string]string{"id": a.Host, "site": a.Site}
	urls := a.Controllers
	c, _ := config.Committed(linux.ReadOnly(filepath.Join(root, linux.StateDir)).Read) // the agent reports the error
	if c != nil && c.Network != nil {
		urls = host.Controllers(id, linux.ReadOnly(filepath.Join(root, linux.IdentityDir))) // they may have moved
	}
	if u, err := url.Parse(strings.Join(urls[:min(1, len(urls))], "")); err == nil {
		values["controller"] = u.Hostname()
	}
	return values
}
