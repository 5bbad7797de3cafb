package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/component/ceph/disk"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/images/durable"
	"roost/images/sleep"
	"roost/updater/erase"
)

// resetRequest is the content of erase.RequestFile.
type resetRequest struct {
	OSDs []string `json:"osds"` // UUIDs; the names of their disks may change with the restart
}

// requestErasure makes the next boot erase the disks.
func (d *daemon) requestErasure() (err error) {
	var request resetRequest
	if c, _ := config.Committed(d.state.Read); d.osds != nil {
		request.OSDs, err = d.osds(cmp.Or(c, &spec.Config{}).Ceph)
		if err != nil {
			return err
		}
	}
	text, _ := json.Marshal(request) // it has only strings
	return d.state.Write(erase.RequestFile, text)
}

// reset erases the disks. The machine powers off only if all of them are erased, because that is the one result that a
// remote operator can see.
func (d *daemon) reset(ctx context.Context) error {
	var request resetRequest
	_, err := durable.ReadJSON(os.ReadFile, erase.Request, &request)
	err = errors.Join(err, d.eraseOSDs(ctx, request.OSDs))
	if ctx.Err() != nil {
		return nil
	}
	note, _ := erase.Begun(d.boot.State)
	if err != nil {
		note = err.Error()
	} else if note != "" { // the error from before a power cut
		err = errors.New(note)
	}
	if err = errors.Join(err, erase.System(d.boot.Disk, note, d.eraseProgress(d.boot.Disk))); err != nil {
		d.machine.Console("roost: the reset is incomplete: " + err.Error())
		<-ctx.Done()
		return err
	}
	d.machine.Console("roost: the disks are erased; powering off")
	return d.machine.PowerOff(ctx)
}

// eraseOSDs erases the disks of OSDs, and waits two minutes for those that appear late.
func (d *daemon) eraseOSDs(ctx context.Context, uuids []string) (err error) {
	for deadline := time.Now().Add(2 * time.Minute); len(uuids) > 0 && sleep.For(ctx, time.Second); {
		late := time.Now().After(deadline)
		devices, _ := filepath.Glob("/sys/class/block/*")
		for _, device := range devices {
			path := "/dev/" + filepath.Base(device)
			if i := slices.Index(uuids, disk.Identify(path)); i >= 0 {
				uuids = slices.Delete(uuids, i, i+1)
				err = errors.Join(err, erase.Disk(path, d.eraseProgress(path)))
			}
		}
		if late && len(uuids) > 0 {
			return errors.Join(err, fmt.Errorf("cannot find the disks of the OSDs %s: they have failed, or were "+
				"erased before a power cut", strings.Join(uuids, ", ")))
		}
	}
	return err
}

func (d *daemon) eraseProgress(path string) erase.Progress {
	shown := int64(-1)
	return func(done, total int64) {
		if tenth := done * 10 / total; tenth > shown {
			shown = tenth
			d.machine.Console(fmt.Sprintf("roost: erasing %s: %d%%", path, tenth*10))
		}
	}
}
