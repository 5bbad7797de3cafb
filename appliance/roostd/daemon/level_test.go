package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/linux"
	"roost/appliance/manager/software"
	"roost/images"
	"roost/updater"
	"roost/updater/labdisk"
)

// armedJournal is update.json as a host leaves it for a trial, with the declaration of the release that wrote it.
const armedJournal = `{"phase": "armed", "done": true, "boot": "b1",
	"from": {"name": "edge", "version": "1", "rootHash": "aa", "file": "edge_1", "declaration": %s},
	"target": {"name": "edge", "version": "2", "rootHash": "bb", "file": "edge_2", "update": {"tries": 3}, "uki": %s}}`

// TestRejectSkip boots a container on trial, after updates that various releases have armed.
func TestRejectSkip(t *testing.T) {
	previous, _ := json.Marshal(images.Declaration{Features: images.Declare(nil).Features})
	uki, _ := json.Marshal(images.Part{Digest: images.DigestOf([]byte("uki")), Size: 3})
	for declaration, rejected := range map[string]bool{
		"null": true, `{"features": ["placement", "network", "hypervisors"]}`: true, string(previous): false,
	} {
		root := t.TempDir()
		ukis := filepath.Join(labdisk.Path, "esp/EFI/Linux")
		for name, text := range map[string]string{
			"proc/sys/kernel/random/boot_id": "b2\n",
			"proc/1/stat":                    "1 (init) S" + strings.Repeat(" 0", 50),
			"proc/uptime":                    "1.00 1.00\n",
			"run/roost/boot.json":            `{"origin": "container", "rootHash": "bb", "trial": true}`,
			images.ComponentsPath:            "[]",
			linux.StateDir + "/update.json":  fmt.Sprintf(armedJournal, declaration, uki),
			ukis + "/edge_2+2-1.efi":         "uki",
			labdisk.Path + "/efivars/unused": "",
		} {
			path := filepath.Join(root, name)
			mkdirErr := os.MkdirAll(filepath.Dir(path), 0o755)
			if err := errors.Join(mkdirErr, os.WriteFile(path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		d, err := openDaemon(root, slog.New(slog.DiscardHandler))
		if err := errors.Join(err, labdisk.Open(root).Variables().SetStarted("edge_2+2-1.efi")); err != nil {
			t.Fatal(err)
		}
		if reboot, err := d.rejectSkip(t.Context()); err != nil || reboot != rejected {
			t.Fatalf("from %s: got %v, %v", declaration, reboot, err)
		}
		state, err := software.ReadState(d.state.Read)
		bad, _ := filepath.Glob(filepath.Join(root, ukis, "edge_2+0*"))
		if err != nil || (state.Phase == updater.RollingBack) != rejected || (len(bad) == 1) != rejected {
			t.Errorf("from %s: got the phase %s, the bad UKIs %q, %v", declaration, state.Phase, bad, err)
		}
	}
}
