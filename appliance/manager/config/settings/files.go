package settings

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// Paths relative to the root. All are volatile.
const (
	runDir       = "run/roost/settings"
	runtimeEnv   = runDir + "/containerd.env" // named in recipes/parts/roostd.yaml
	bootZoneFile = runDir + "/zone"           // the setting timeZone at boot
	localtime    = "etc/localtime"
	releaseZone  = "etc/localtime.release" // exists while the configuration overrides it
)

// Render writes the files that programs read when they start. It runs once, early in the boot.
func Render(root string, c *spec.Config) error {
	err := errors.Join(writeEgress(root, c), writeZone(root, c.TimeZone))
	if c.TimeZone != "" {
		err = errors.Join(err, component.File{Path: bootZoneFile, Mode: 0o644, Text: c.TimeZone}.Write(root))
	}
	return err
}

// writeEgress writes the trust store, and containerd's environment. The latter also changes with the CAs, and remains
// after the settings are removed, so that its age shows whether containerd must restart.
func writeEgress(root string, c *spec.Config) error {
	if c.Proxy == nil && c.CertificateAuthorities == "" && !linux.Exists(filepath.Join(root, runtimeEnv)) {
		return nil
	}
	bundle, err := os.ReadFile(filepath.Join(root, egress.BundleFile))
	if err := ignoreMissing(err); err != nil {
		return fmt.Errorf("cannot read the trust store: %w", err)
	}
	text := fmt.Sprintf("# CAs: %x\n", sha256.Sum256([]byte(c.CertificateAuthorities)))
	if env := egress.Environment(c); c.Proxy != nil {
		text += fmt.Sprintf("HTTP_PROXY=%q\nHTTPS_PROXY=%q\nNO_PROXY=%q\n", env.HTTPProxy, env.HTTPSProxy, env.NoProxy)
	}
	if err := (component.File{Path: runtimeEnv, Mode: 0o600, Text: text}).Write(root); err != nil {
		return err
	}
	text = egress.Bundle(string(bundle), &c.System)
	return component.File{Path: egress.BundleFile, Mode: 0o644, Text: text}.Write(root)
}

// writeZone links /etc/localtime to a zone, or restores that of the release.
func writeZone(root, zone string) error {
	link := filepath.Join(root, localtime)
	saved := filepath.Join(root, releaseZone)
	_, unsaved := os.Lstat(saved)
	switch {
	case zone == "" && unsaved != nil:
		return nil
	case zone == "":
		return os.Rename(saved, link)
	case !linux.HasTimeZone(root, zone):
		return fmt.Errorf("cannot use time zone %q: this release does not have it; correct the name, or lock the "+
			"recipe again to add tzdata", zone)
	case unsaved != nil:
		err := os.Rename(link, saved)
		if errors.Is(err, fs.ErrNotExist) {
			err = os.Symlink("../"+linux.ZoneDir+"/UTC", saved)
		}
		if err != nil {
			return fmt.Errorf("cannot save the release's time zone: %w", err)
		}
	}
	target := "../" + linux.ZoneDir + "/" + linux.ZoneFile(root, zone)
	if have, _ := os.Readlink(link); have == target {
		return nil
	}
	return errors.Join(ignoreMissing(os.Remove(link+".new")), os.Symlink(target, link+".new"),
		os.Rename(link+".new", link))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// oneLine returns the text of joined errors for a report.
func oneLine(err error) string {
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}
