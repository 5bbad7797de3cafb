package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"path/filepath"
	"strings"

	"roost/appliance/config"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// Render writes the generated part of the machine's /etc from the last committed configuration, and has systemd, which
// read its units before, take in what of it is theirs. A machine that has no configuration which this release can use
// gets that of a machine in discovery: addresses by DHCP, so that it can be reached and repaired.
func Render(ctx context.Context, log *slog.Logger) error {
	c, err := render("/", log)
	if c.Processors.Platform != "" {
		err = errors.Join(err, linux.Machine{}.ReloadUnits(ctx))
	}
	return err
}

// render writes the files below root, and returns the configuration that they are of.
func render(root string, log *slog.Logger) (*spec.Config, error) {
	c, err := config.Committed(linux.ReadOnly(filepath.Join(root, linux.StateDir)).Read)
	if err != nil {
		log.Error("the last configuration is not used", "error", err)
	}
	if c == nil {
		log.Info("without a configuration; asking for addresses by DHCP")
		c = &spec.Config{}
	}
	return c, config.Write(root, c, siteValues(root, log), log)
}

// siteValues are what files of the image may say of the site and of this host's place in it.
func siteValues(root string, log *slog.Logger) map[string]string {
	id, err := trust.LoadIdentity(linux.ReadOnly(filepath.Join(root, linux.IdentityDir)))
	if err != nil {
		log.Error("files of the image get no values of the site", "error", err)
	}
	if id == nil {
		return nil
	}
	a := id.Assignment
	values := map[string]string{"id": a.Host, "site": a.Site}
	if u, err := url.Parse(strings.Join(a.Controllers[:min(1, len(a.Controllers))], "")); err == nil {
		values["controller"] = u.Hostname()
	}
	return values
}
