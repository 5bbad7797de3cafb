package cephtest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk/disktest"
	"roost/appliance/component/ceph/units"
)

func (w *World) Addresses() []string { return []string{"10.77.0.2"} }

func (w *World) Memory() (int64, error) { return cmp.Or(w.Total, 8<<30), nil }

func (w *World) UnitState(_ context.Context, unit string) (string, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if state, ok := w.Units[unit]; ok {
		return state, nil
	}
	return "inactive", nil
}

func (w *World) UnitStarted(_ context.Context, unit string) (time.Time, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return w.started[unit], nil
}

func (w *World) StopUnit(_ context.Context, unit string) error {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.Units[unit] != "" {
		if err := w.act("stop %s", unit); err != nil {
			return err
		}
	}
	w.MarkDown(unit)
	delete(w.Units, unit)
	return nil
}

func (w *World) StartUnit(_ context.Context, unit string) error {
	text, err := os.ReadFile(filepath.Join(w.Root, units.Dir, unit))
	if err != nil {
		return err
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if err := w.act("start %s", unit); err != nil {
		return err
	}
	w.Units[unit] = w.runOSD(string(text))
	w.started[unit] = time.Now()
	if unit == GatewayUnit {
		w.Shown, err = tls.LoadX509KeyPair(filepath.Join(w.Root, units.KeyDir, "gateway.crt"),
			filepath.Join(w.Root, units.KeyDir, "gateway.key"))
		if err != nil {
			return err
		}
	}
	for i := range w.OSDs {
		if w.Units[unit] == "active" && unit == fmt.Sprintf("ceph-osd@%d.service", w.OSDs[i].ID) {
			w.OSDs[i].Up = 1
			w.OSDs[i].In = 1
			w.OSDs[i].UpFrom = len(w.Acts)
			w.OSDs[i].State = nil
			w.OSDs[i].Public.Addresses = []client.TypedAddress{{Type: "v2"}}
			if w.Options["ms_bind_msgr1"]["value"] != "false" {
				w.OSDs[i].Public.Addresses = append(w.OSDs[i].Public.Addresses, client.TypedAddress{Type: "v1"})
			}
		}
	}
	return nil
}

func (w *World) AwaitsRestart(ctx context.Context, unit string) (bool, error) {
	state, err := w.UnitState(ctx, unit)
	return state == "activating", err
}

func (w *World) Restarts(ctx context.Context, unit string) (int, error) {
	if waits, _ := w.AwaitsRestart(ctx, unit); waits {
		return 5, nil
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return w.RestartCounts[unit], nil
}

func (w *World) ResetRestarts(_ context.Context, unit string) error {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	delete(w.RestartCounts, unit)
	return nil
}

var (
	mkfsCommand = regexp.MustCompile(`ceph-osd --mkfs --id (\d+) --osd-uuid (\S+)`)
	osdCommand  = regexp.MustCompile(`ceph-osd --foreground --id (\d+)`)
	blockLink   = regexp.MustCompile(`ln -sf?n? (\S+) `)
	luksOpen    = regexp.MustCompile(`cryptsetup open .* (\S+) ceph-\S+\n`)
	credential  = regexp.MustCompile(`LoadCredential=(\S+):/(\S+)`)
)

// runOSD does what the services of OSDs do, and returns the state that they come to.
func (w *World) runOSD(text string) string {
	begin := mkfsCommand.FindStringSubmatch(text)
	run := osdCommand.FindStringSubmatch(text)
	if begin == nil && run == nil {
		return "active"
	}
	handed := map[string]string{}
	for _, found := range credential.FindAllStringSubmatch(text, -1) {
		b, err := os.ReadFile(filepath.Join(w.Root, found[2]))
		if err != nil {
			return "failed"
		}
		handed[found[1]] = string(b)
	}
	device := blockLink.FindStringSubmatch(text)[1]
	header := disktest.FinishedLabel
	if found := luksOpen.FindStringSubmatch(text); found != nil {
		device = found[1]
		header = disktest.NewLUKS
	}
	content := w.Disks[device]
	if begin != nil {
		if !disktest.IsBlank(content[:4]) && !bytes.HasPrefix(content, []byte("bluestore")) &&
			!bytes.HasPrefix(content, []byte(disktest.LuksSignature)) {
			w.T.Errorf("OSD made on %s, which holds %q", device, content[:8])
		}
		copy(content, header(begin[2], FSID, begin[1]))
		w.Locks[begin[2]] = handed["disk"]
		return "active"
	}
	found, err := w.InspectDisk(device)
	if err != nil || found.OSD == nil || found.OSD.Meta["whoami"] != run[1] || found.OSD.UUID == w.Damaged ||
		w.Locks[found.OSD.UUID] != handed["disk"] ||
		!strings.Contains(handed["keyring"], "key = "+w.logins[found.OSD.UUID]+"\n") {
		return "activating"
	}
	return "active"
}

// serves reports whether a service is up that the cluster knows.
func (w *World) serves(unit, user string) bool {
	return w.Units[unit] == "active" && strings.Contains(w.Users, "["+user+"]\n\tkey = "+SomeKeys()[user])
}
