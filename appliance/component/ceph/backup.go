package ceph

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// userBackup may take snapshots of images, read them and restore them. Only the active controller has its key.
const userBackup = "client.backup"

// BackupPassword returns the password of the site's backups of data. It is derived from the seed, so that a site still
// has it after a restore from a backup that is older than the repository.
func BackupPassword(have component.Secrets) string {
	return hex.EncodeToString(derive(have[secretSeed], "backup repository")) // frozen: repositories depend on it
}

// EnsureBackupUser creates the user of backupd, and returns its name and key. Hosts create all other users, but their
// configuration does not show whether the site backs up its data.
func EnsureBackupUser(
	ctx context.Context, have component.Secrets, p *api.Placement, c *spec.Config,
) (user, key string, err error) {
	admin := userAdmin
	if p.Accounts.IsRetired() && slices.Contains(sharedSecrets(), userAdmin) {
		admin += retiredSuffix
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	key = keyOf(have[secretSeed], userBackup)
	command := exec.CommandContext(ctx, "ceph", "--conf=/dev/null", "--name="+userAdmin, "--mon-host="+p.MonHost(),
		"--keyring=/dev/null", "--connect-timeout=30", "auth", "import", "--in-file", "-")
	command.Env = append(os.Environ(), "CEPH_ARGS=--key="+keyOf(have[secretSeed], admin)) // arguments are public
	command.Stdin = strings.NewReader(keyring(userBackup, key, rbdCaps(Pools(c, p.Cloud)...)))
	if out, err := command.CombinedOutput(); err != nil {
		return "", "", fmt.Errorf("cannot create the Ceph user %s: %w: %s", userBackup, err,
			api.Sanitize(strings.TrimSpace(string(out)), 200))
	}
	return userBackup, key, nil
}
