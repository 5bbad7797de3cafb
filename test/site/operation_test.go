package site

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/vmimage/vmimagetest"
	"roost/appliance/linux/linuxtest"
)

// newestOperation returns the ID of the first operation that roost operation list shows with some flags.
func (m *member) newestOperation(flags string) string {
	m.t.Helper()
	var all []api.Operation
	if err := json.Unmarshal([]byte(m.run("operation list -o json "+flags)), &all); err != nil || len(all) == 0 {
		m.t.Fatalf("there is no operation for %s: %v", flags, err)
	}
	return all[0].ID
}

// TestOperations drives the verbs for operations against a site with several kinds, directly and through a hub.
func TestOperations(t *testing.T) {
	m := &member{refusing: newRefusing(t), hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.saveContext()
	m.as("ann")
	glance := vmimagetest.New(t)
	m.glance = func(context.Context) (*session.Session, error) {
		return glance.Session, nil
	}
	m.stop()
	m.startController(m.controller)
	m.run("operator add rita --role reader --file $/rita.json")
	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	m.startHub()
	m.run("site join --group shops")
	m.until("host list --site hub:lab", "worker-0")

	m.run("operation list --running", "No operations.")
	m.run("fleet operation list", "No operations.")
	m.run("! operation show nothing", "cannot find operation", "roost operation list")
	m.run("! operation wait nothing", "cannot find operation")
	m.run("! operation list --kind nothing", "repair-volume")
	m.run("! operation list --limit 0", "want 1 to 2000")

	m.cancelImport()
	m.followUpdates()
	m.refuseCancellationOfLock()

	out := m.run("operation list --site $/rita.json")
	lock := strings.Index(out, "lock host")
	update := strings.Index(out, "update site")
	if lock < 0 || lock > update || update > strings.Index(out, "add vm image") {
		t.Errorf("the list does not begin with the newest:\n%s", out)
	}
	if out := m.run("operation list --limit 1"); strings.Count(out, "\n") != 2 {
		t.Errorf("the limit is ignored:\n%s", out)
	}
}

// cancelImport cancels an upload that has stalled.
func (m *member) cancelImport() {
	disk := bytes.Repeat([]byte("disk"), 100_000)
	started, err := m.admin.AddVMImage(m.ctx, &api.VMImageRequest{
		Name: "till", Source: "till.raw", Size: int64(len(disk)), SHA256: fmt.Sprintf("%x", sha256.Sum256(disk)),
	})
	m.check(err)
	_, err = m.admin.WriteVMImage(m.ctx, started.ID, 0, disk[:100_000])
	m.check(err)
	m.until("operation list --running --subject till", "receiving (25 %)")
	id := m.newestOperation("--kind import-image")
	m.run("operation show "+id+" --site hub:lab", "vm-images/till", "running", "Cancelable:  yes")
	m.run("__complete operation cancel "+id[:1], id+"\tadd vm image till")
	m.run("! operation cancel "+id+" --site $/rita.json", "needs the role operator")
	m.run("operation cancel "+id+" --wait --site hub:lab", "it was canceled")
	m.run("! operation wait "+id, "(add vm image till) was canceled")
	m.run("! vm image remove till", "cannot find")
	m.run("audit", "cancel operation")
}

// followUpdates cancels an update that is paused by a full disk, and then waits for one that succeeds.
func (m *member) followUpdates() {
	m.check(m.tryPush(m.shelve(m.real("2.0", nil))))
	m.worker.breakDisk(syscall.ENOSPC)
	out := m.run("update start edge:2.0 --only worker-0")
	id := m.newestOperation("--kind update")
	if !strings.Contains(out, "roost operation wait "+id) {
		m.t.Error("the start does not name its operation")
	}
	m.run("! operation wait "+id, "is paused", "no space left on device", "roost update status")
	m.run("operation cancel "+id, "aborted by")
	m.run("operation show "+id, "canceled")
	m.run("! operation cancel "+id, "it is done")

	m.worker.breakDisk(nil)
	m.run("update start edge:2.0 --only worker-0")
	m.run("operation wait "+m.newestOperation("--kind update")+" -o json", `"state": "done"`, "release/edge:2.0")
}

// refuseCancellationOfLock follows a state machine that keeps no history of its own.
func (m *member) refuseCancellationOfLock() {
	m.run("host lock worker-0")
	id := m.newestOperation("--kind lock-host --subject worker-0")
	m.run("! operation cancel "+id, "roost host unlock worker-0")
	m.run("! operation wait "+id+" --timeout 3s", "moving its workloads", "timed out")
	m.run("host unlock worker-0")
	m.run("! operation wait "+id, "the host was unlocked")
}
