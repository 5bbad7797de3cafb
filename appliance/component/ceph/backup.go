package ceph

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// userBackup may take snapshots of data, read them and restore them. Only the active controller has its key.
const userBackup = "client.backup"

// BackupPassword returns the password of the site's backups of data. It is derived from the seed, so that a site still
// has it after a restore from a backup that is older than the repository.
func BackupPassword(have component.Secrets) string {
	seed := have[secretSeed]
	if first := have[inGeneration(0, secretSeed)]; first != nil { // a rotation must leave the backups readable
		seed = first
	}
	return hex.EncodeToString(derive(seed, "backup repository")) // frozen: repositories depend on it
}

// EnsureBackupUser creates the user of backupd, and returns its name and key. Hosts create all other users, but their
// configuration does not show whether the site backs up its data.
func EnsureBackupUser(
	ctx context.Context, have component.Secrets, p *api.Placement, c *spec.Config,
) (user, key string, err error) {
	key = keyOf(have[secretSeed], userBackup)
	entry := keyring(userBackup, key, backupCaps(c, p))
	if _, err := (Admin{have, p}).run(ctx, entry, "auth", "import", "--in-file", "-"); err != nil {
		return "", "", fmt.Errorf("cannot create the Ceph user %s: %w", userBackup, err)
	}
	return userBackup, key, nil
}

// Admin is the access of the active controller to Ceph, as client.admin.
type Admin struct {
	Secrets   component.Secrets
	Placement *api.Placement
}

// run runs a command of Ceph, and returns its output.
func (a Admin) run(ctx context.Context, input string, args ...string) ([]byte, error) {
	admin := userAdmin
	if a.Placement.Accounts.IsRetired() && slices.Contains(sharedSecrets(), userAdmin) {
		admin += retiredSuffix
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	access := []string{
		"--conf=/dev/null", "--name=" + userAdmin, "--mon-host=" + a.Placement.MonHost(), "--keyring=/dev/null",
		"--connect-timeout=30",
	}
	var messages strings.Builder
	command := exec.CommandContext(ctx, "ceph", append(access, args...)...)
	command.Env = append(os.Environ(), "CEPH_ARGS=--key="+keyOf(a.Secrets[secretSeed], admin)) // arguments are public
	command.Stdin, command.Stderr = strings.NewReader(input), &messages
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, api.Sanitize(strings.TrimSpace(messages.String()), 200))
	}
	return out, nil
}

// OtherPools returns the pools with objects, except the given ones and those of the manager, CephFS and the gateway.
func (a Admin) OtherPools(ctx context.Context, known []string) (names []string, err error) {
	var usage struct {
		Pools []struct {
			Name  string
			Stats struct{ Objects int64 }
		}
	}
	out, err := a.run(ctx, "", "df", "--format=json")
	if err = cmp.Or(err, json.Unmarshal(out, &usage)); err != nil {
		return nil, fmt.Errorf("cannot list the pools of Ceph: %w", err)
	}
	known = append(slices.Clone(known), ".mgr", poolMetadata, poolFiles, poolZones)
	for _, p := range usage.Pools {
		if p.Stats.Objects > 0 && !slices.Contains(known, p.Name) && !strings.HasPrefix(p.Name, "default.rgw.") {
			names = append(names, p.Name)
		}
	}
	return names, nil
}

// backupCaps returns the capabilities of [userBackup].
func backupCaps(c *spec.Config, p *api.Placement) [][2]string {
	caps := rbdCaps(Pools(c, p.Cloud)...)
	allow := func(daemon int, grant string) { caps[daemon][1] = strings.TrimPrefix(caps[daemon][1]+", "+grant, ", ") }
	const mgr, mon, osd = 0, 1, 2
	if c.Ceph != nil && c.Ceph.Files {
		for _, verb := range []string{"create", "getpath"} {
			allow(mgr, "allow command 'fs subvolume "+verb+"' with vol_name="+fileSystem+" group_name="+sharedGroup)
		}
		allow(mon, "allow r fsname="+fileSystem)
		allow(osd, "allow rw tag cephfs data="+fileSystem)
		caps = append(caps, [2]string{"mds", "allow *"}) // with rwps it could not list the clients before a replacement
	}
	if c.Ceph != nil && c.Ceph.Objects { // radosgw-admin needs the pools of metadata; objects go through the gateway
		allow(mon, "allow r")
		for _, pool := range []string{poolZones, "default.rgw.meta", "default.rgw.log", "default.rgw.control"} {
			allow(osd, "allow rwx pool="+pool)
		}
	}
	return caps
}

// GatewayURLs returns the URLs of the hosts that have an S3 gateway if the site has any.
func GatewayURLs(p *api.Placement) (urls []string) {
	for _, address := range p.Managers.Addresses() {
		urls = append(urls, "https://"+net.JoinHostPort(address, strconv.Itoa(gatewayPort)))
	}
	return urls
}
