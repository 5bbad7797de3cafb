package ups

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/spec"
)

const (
	configDir    = "run/roost/ups/nut"
	passwordFile = configDir + "/password"
	driverUnit   = "roost-ups-driver.service"
	serverUnit   = "roost-ups-server.service"
	localName    = "ups"   // name of the UPS at the local upsd
	localUser    = "roost" // user of the local upsd

	restartInterval = 20 * time.Second // time between the starts of a driver that finds no UPS
)

func (n *NUT) path(name string) string { return filepath.Join(n.Root, name) }

func (n *NUT) localAddress() string { return cmp.Or(n.address, "127.0.0.1:3493") }

// password returns the password of localUser, or "" if there is none yet.
func (n *NUT) password() string {
	text, _ := os.ReadFile(n.path(passwordFile))
	return string(text)
}

// Reconcile runs the driver and upsd for a setting, which may be nil. A driver ends if it finds no UPS, as on the
// controllers without the cable. It is started again only with retry.
func (n *NUT) Reconcile(ctx context.Context, c *spec.UPS, retry bool) error {
	if c == nil || c.Driver == "" {
		return n.uninstall(ctx)
	}
	if !slices.Contains(linux.UPSDrivers(n.Root), c.Driver) {
		return fmt.Errorf("the release has no driver %s; lock its recipe again, and update the host", c.Driver)
	}
	units := unitsOf(c)
	files := n.files(c)
	for _, u := range units {
		files = append(files, u.File())
	}
	changed := slices.ContainsFunc(files, func(f component.File) bool { return f.Written(n.Root) != nil })
	if !changed && (!retry || time.Since(n.started) < restartInterval) {
		return nil
	}
	for _, f := range files {
		if err := f.Write(n.Root); err != nil {
			return err
		}
	}
	n.started = time.Now()
	var errs []error
	for _, u := range units {
		if changed || component.Runs(ctx, n.Machine, n.Root, u, "active", "activating") != nil {
			errs = append(errs, n.Machine.StartUnit(ctx, u.Name))
		}
	}
	return errors.Join(errs...)
}

// uninstall removes the configuration last, because it marks the removal as due.
func (n *NUT) uninstall(ctx context.Context) error {
	if !linux.Exists(n.path(configDir)) {
		return nil
	}
	for _, name := range []string{serverUnit, driverUnit} {
		if err := n.Machine.StopUnit(ctx, name); err != nil {
			return err
		}
		if err := os.RemoveAll(n.path(component.UnitDir + "/" + name)); err != nil {
			return err
		}
	}
	return os.RemoveAll(n.path(configDir))
}

// files returns ups.conf(5), upsd.conf(5) and upsd.users(5).
func (n *NUT) files(c *spec.UPS) []component.File {
	password := cmp.Or(n.password(), rand.Text())
	host, port, _ := net.SplitHostPort(n.localAddress())
	users := fmt.Sprintf("[%s]\npassword = %s\nactions = SET\ninstcmds = %s\n", localUser, password, cycleCommand)
	return []component.File{
		{Path: passwordFile, Mode: 0o600, Text: password},
		{Path: configDir + "/ups.conf", Mode: 0o600, Text: driverConfig(c)},
		{Path: configDir + "/upsd.conf", Mode: 0o600, Text: "LISTEN " + host + " " + port + "\n"},
		{Path: configDir + "/upsd.users", Mode: 0o600, Text: users},
	}
}

func driverConfig(c *spec.UPS) string {
	options := map[string]string{}
	switch {
	case c.Driver != spec.SNMPDriver:
	case c.Username == "":
		options = map[string]string{"community": c.Password, "pollfreq": "10"}
	default:
		options = map[string]string{
			"snmp_version": "v3", "secLevel": "authPriv", "secName": c.Username, "pollfreq": "10",
			"authProtocol": "SHA", "authPassword": c.Password, "privProtocol": "AES", "privPassword": c.Password,
		}
	}
	maps.Copy(options, c.Options)
	lines := []string{"[" + localName + "]", "driver = " + c.Driver, "port = " + quote(cmp.Or(c.Port, "auto"))}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if options[name] == "" {
			lines = append(lines, name)
		} else {
			lines = append(lines, name+" = "+quote(options[name]))
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

// unitsOf returns the units of the driver and of upsd. Their failures are ignored, because a missing UPS must not fail
// the host's health gate.
func unitsOf(c *spec.UPS) []component.Unit {
	unit := func(name, description, command string, files []string, lines ...string) component.Unit {
		u := component.Unit{
			Name: name, Description: description, Head: []string{"StartLimitIntervalSec=0"},
			Program: []string{"-/" + linux.NUTDir + "/" + command},
			Lines: slices.Concat(lines, []string{
				"Environment=NUT_CONFPATH=%d NUT_STATEPATH=/run/roost-ups NUT_ALTPIDPATH=/run/roost-ups",
				"RuntimeDirectory=roost-ups", "RuntimeDirectoryMode=0700", "RuntimeDirectoryPreserve=yes",
				"TimeoutStopSec=10",
			}, component.Confinement("User=nut", "RestrictNamespaces=yes", "MemoryDenyWriteExecute=yes",
				"CapabilityBoundingSet=")),
		}
		for _, file := range files {
			u.Credentials = append(u.Credentials, [2]string{file, configDir + "/" + file})
		}
		return u
	}
	return []component.Unit{
		// NUT's rules for udev give the group nut the USB devices that its drivers know.
		unit(driverUnit, "Driver of the UPS", c.Driver+" -F -a "+localName, []string{"ups.conf"},
			"SupplementaryGroups=dialout", "IPAddressDeny=localhost link-local multicast", "IPAddressAllow=127.0.0.53"),
		unit(serverUnit, "Local server of the UPS", "upsd -F", []string{"ups.conf", "upsd.conf", "upsd.users"},
			"IPAddressDeny=any", "IPAddressAllow=localhost", "PrivateDevices=yes"),
	}
}
