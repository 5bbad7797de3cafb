package ceph

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// monitorKeySteps returns the step that gives the monitor its key. All monitors do that together, and have no quorum
// until most have restarted. Clients keep their connections to the OSDs meanwhile.
func (mon *monitorDaemon) monitorKeySteps() []component.Step {
	if mon.lastGeneration() == 0 || !mon.keepsMonitor {
		return nil
	}
	file := monitorDir(mon.node) + "/keyring"
	check := func(context.Context) error {
		keys, err := mon.issued.keys()
		if err != nil || !mon.watcher.hasDatabase() {
			return err
		}
		if have, _ := os.ReadFile(mon.path(file)); !strings.Contains(string(have), keys[mon.monitorKey]) {
			return errors.New("the monitor does not have its current key yet")
		}
		return nil
	}
	return []component.Step{{Name: "monitor key", Check: check, Serves: component.Always,
		Apply: func(ctx context.Context) error {
			if err := mon.Machine.StopUnit(ctx, monitorUnitName(mon.node)); err != nil {
				return err
			}
			return mon.runTask(ctx, task("ceph-mon-key", "Replace the key of the Ceph monitor",
				[][2]string{{"monitor", monitorKeyring}}, "install -m 0600 %d/monitor "+file, "sync "+file))
		}}}
}

// rotationSteps returns the steps of a rotation that need the monitors. They must precede all others that do.
func (uk *userKeeper) rotationSteps() (steps []component.Step) {
	state := uk.placement.Secrets
	add := func(applies bool, step string, run func(context.Context) error) {
		if !applies || !state.Rotates(name) {
			return
		}
		event := fmt.Sprintln(step, state.Rotation.Step(), uk.placement.Generation)
		steps = append(steps, component.Step{Name: step, Limit: 2 * time.Minute, Serves: component.Always,
			Check: func(ctx context.Context) error {
				if uk.history.remembers(event) {
					return nil
				}
				ctx, cancel := context.WithTimeout(ctx, passTimeout)
				defer cancel()
				err := run(ctx)
				if err == nil {
					uk.history.remember(event)
				}
				return err
			}})
	}
	restarted := state.Rotation.Restarted
	add(uk.manages && state.Rotation.Stage == api.SecretsSwitching, "admin key", uk.replaceAdminKey)
	add(uk.coordinates, "rotate users", uk.rotateUsers)
	add(len(restarted) > 0 && restarted[len(restarted)-1] == uk.node, "OSD keys", uk.osds.replaceOSDKeys)
	return steps
}

func (uk *userKeeper) replaceAdminKey(ctx context.Context) error {
	keys, err := uk.issued.keys()
	former, failed := uk.issued.keysOf(uk.lastGeneration() - 1)
	if err := cmp.Or(err, failed); err != nil {
		return err
	}
	return uk.importAsEither(ctx, former[userAdmin], keyring(userAdmin, keys[userAdmin], capsOf(userAdmin, nil)))
}

// replaceOSDKeys writes the credentials with which a later step restarts the OSDs. It fails until the coordinator has
// imported their keys, which it does for all together.
func (ds *osdDaemons) replaceOSDKeys(ctx context.Context) error {
	records, err := ds.records.all()
	maps.DeleteFunc(records, func(_ string, o osd) bool { return !o.Created })
	for _, o := range records {
		if err := ds.writeCredentials(&o); err != nil {
			return err
		}
	}
	for _, o := range records {
		err = ds.client.As(ds.asOSD(&o)).Do(ctx, StatOSDs())
		if err == nil {
			break
		}
	}
	return err
}

// entity is a user in the output of ceph auth ls.
type entity struct {
	Entity, Key string
	Caps        map[string]string
}

// withKey returns its entry for a keyring.
func withKey(e entity, key string) string {
	var caps [][2]string
	for _, daemon := range sorted(e.Caps) {
		caps = append(caps, [2]string{daemon, e.Caps[daemon]})
	}
	return keyring(e.Entity, key, caps)
}

// rotateUsers makes the users of the cluster match the stage of a rotation.
func (uk *userKeeper) rotateUsers(ctx context.Context) error {
	keys, err := uk.issued.keys()
	if err != nil {
		return err
	}
	have, err := uk.client.Users(ctx)
	if err != nil {
		return err
	}
	c, err := uk.cache.recentStatus(ctx, 0)
	if err != nil {
		return err
	}
	changed, obsolete := planUsers(uk.plan, have, c, keys)
	if err := uk.client.ImportUsers(ctx, changed); err != nil {
		return err
	}
	for _, user := range obsolete {
		if err := uk.client.Do(ctx, RemoveUser(user)); err != nil {
			return err
		}
	}
	return nil
}

// planUsers returns the keyring to import, and the users to remove. It leaves those that an admin has created.
func planUsers(p plan, have []entity, c *cluster, keys map[string]string) (changed string, obsolete []string) {
	last, want := p.lastGeneration(), map[string]string{}
	for _, user := range workloadUsers() {
		if key := keys[inGeneration(last, user)]; key != "" {
			changed += keyring(component.CephUser(user, last), key, capsOf(user, nil))
		}
	}
	for _, user := range []string{userVolumes, userFiles, userReader, userBootstrap} {
		want[user] = keys[user]
	}
	want[userBackup] = keys[inGeneration(component.CephGeneration(p.placement.Secrets), userBackup)]
	for _, kind := range []string{"mds", "mgr", "rbd", "rbd-mirror", "rgw"} { // the monitors create these unused users
		want["client.bootstrap-"+kind] = keyOf([]byte(keys[accountKeys]), "bootstrap-"+kind)
	}
	for _, m := range c.OSDs {
		master := keys[inGeneration(p.daemonGeneration(c.find(m.UUID).host), osdKeys)]
		want[osdName(m.ID)] = keyOf([]byte(master), m.UUID)
	}
	for _, e := range have {
		if key := want[e.Entity]; key != "" && key != e.Key {
			changed += withKey(e, key)
		}
		if p.placement.Secrets.Rotation.Stage == api.SecretsRevoking && isObsolete(p, e) {
			obsolete = append(obsolete, e.Entity)
		}
	}
	return changed, obsolete
}

// isObsolete reports whether Roost has created a user for an earlier generation, or for a daemon that no longer runs.
func isObsolete(p plan, e entity) bool {
	for _, user := range workloadUsers() {
		for i := range p.lastGeneration() {
			if e.Entity == component.CephUser(user, i) {
				return true
			}
		}
	}
	daemons := map[string]bool{manager(""): true, metadata(""): p.spec.Files, gateway(""): p.spec.Objects}
	for prefix, runs := range daemons {
		if node, found := strings.CutPrefix(e.Entity, prefix); found && isDerived(e.Key) {
			return !runs || !slices.ContainsFunc(p.placement.Managers, func(in api.Instance) bool {
				return in.Name == node
			})
		}
	}
	return false
}

//go:embed rekey.sh
var rekeyScript string

const rekeyFile = runDir + "/rekey.sh"

// writePassphrases writes the passphrase of an encrypted disk, and after a rotation those of all generations. The OSD's
// unit replaces the one that the disk has, so a disk that was absent during a rotation catches up.
func (ds *osdDaemons) writePassphrases(o *osd) error {
	return ds.issued.withDiskKeys(func(current []byte, all [][]byte) (err error) {
		write := func(path string, master []byte) {
			file := component.File{Path: path, Mode: 0o600, Text: hex.EncodeToString(derive(master, o.UUID))}
			err = errors.Join(err, file.Write(ds.Root))
		}
		if current == nil {
			return fmt.Errorf("cannot open disk %s: no key of the encrypted disks yet", o.Path)
		}
		for i, master := range all {
			write(fmt.Sprint(o.diskKeyFile(), ".", i), master)
		}
		write(o.diskKeyFile(), current)
		return errors.Join(err, component.File{Path: rekeyFile, Mode: 0o600, Text: rekeyScript}.Write(ds.Root))
	})
}
