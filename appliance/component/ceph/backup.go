package ceph

import (
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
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

// BackupUser returns the name and the key of backupd's user. It does not need Ceph.
func BackupUser(have component.Secrets) (user, key string) {
	return userBackup, keyOf(have[secretSeed], userBackup)
}

// BackupUserCreator creates the user of backupd. Hosts create all other users, but their configuration does not show
// whether the site backs up its data. Its zero value is ready for use.
type BackupUserCreator struct {
	mu      sync.Mutex
	failure error // of the last attempt
	failed  time.Time
}

// Ensure creates or updates the user. It repeats a failure for a minute, so that a run with many items in Ceph does not
// wait for the monitors for each of them.
func (b *BackupUserCreator) Ensure(ctx context.Context, a Admin, c *spec.Config) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure != nil && time.Since(b.failed) < time.Minute {
		return b.failure
	}
	user, key := BackupUser(a.Secrets)
	_, err := a.run(ctx, keyring(user, key, backupCaps(c, a.Placement)), "auth", "import", "--in-file", "-")
	if err == nil || ctx.Err() != nil {
		return err
	}
	b.failure = fmt.Errorf("cannot create the Ceph user %s; see roost site status: %w", user, err)
	b.failed = time.Now()
	return b.failure
}

// Admin is the access of the active controller to Ceph, as client.admin.
type Admin struct {
	Secrets   component.Secrets
	Placement *api.Placement
}

// command returns a command for a program of Ceph.
func (a Admin) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	admin := userAdmin
	if a.Placement.Accounts.IsRetired() {
		admin += retiredSuffix
	}
	access := []string{
		"--conf=/dev/null", "--name=" + userAdmin, "--mon-host=" + a.Placement.MonHost(), "--keyring=/dev/null",
	}
	command := exec.CommandContext(ctx, program, append(access, args...)...)
	command.Env = append(os.Environ(), "CEPH_ARGS=--key="+keyOf(a.Secrets[secretSeed], admin)) // arguments are public
	return command
}

// run runs a command of the program ceph, and returns its output.
func (a Admin) run(ctx context.Context, input string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var messages strings.Builder
	command := a.command(ctx, "ceph", append([]string{"--connect-timeout=30"}, args...)...)
	command.Stdin = strings.NewReader(input)
	command.Stderr = &messages
	out, err := command.Output()
	if err != nil {
		return nil, withMessages(err, &messages)
	}
	return out, nil
}

func withMessages(err error, messages *strings.Builder) error {
	return fmt.Errorf("%w: %s", err, api.Sanitize(strings.TrimSpace(messages.String()), 200))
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
