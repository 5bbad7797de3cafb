package encryption

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/linux"
	"roost/images"
	"roost/updater/boot"
	"roost/updater/luks"
)

// TestRestartsEnd follows hosts whose TPM always refuses.
func TestRestartsEnd(t *testing.T) {
	pauses := func(b SealedBoot) (list []time.Duration) {
		for pause, ok := b.RestartAfter(); ok && len(list) < 100; pause, ok = b.RestartAfter() {
			list = append(list, pause)
			if b.Started.Trial {
				b.Started.Entry.Done++
			} else {
				b.Restarts++
			}
		}
		return list
	}
	if got := pauses(SealedBoot{SecureBoot: true}); len(got) != 3 || got[0] != 0 || !slices.IsSorted(got) {
		t.Errorf("a committed release: %v", got)
	}
	if got := pauses(SealedBoot{}); len(got) != 0 {
		t.Errorf("without Secure Boot: %v", got)
	}
	last := boot.Started{Trial: true, Entry: boot.Name{Counted: true, Done: maxTries}}
	if got := pauses(SealedBoot{Started: last, Restarts: 3}); !slices.Equal(got, []time.Duration{countedPause}) {
		t.Errorf("the last try of a release: %v", got)
	}
}

// TestInitrdDecides has a machine whose running system can use its TPM.
func TestInitrdDecides(t *testing.T) {
	const tpm = "sys/class/tpm/tpm0/"
	files := map[string]string{
		tpm + "tpm_version_major": "2", tpm + "pcr-sha256/7": "77", tpm + "pcr-sha256/12": "12",
		tpm + "pcr-sha256/14": "14",
		boot.EFIVars + "/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c": "\x06\x00\x00\x00\x01",
	}
	for _, program := range images.EncryptionPrograms() {
		files[program] = ""
	}
	machine := linux.Machine{Root: t.TempDir()}
	for name, content := range files {
		path := filepath.Join(machine.Root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	record := Record{PCRs: luks.PCRs{SecureBoot: "77", Arguments: "12", Shim: "14"}}
	for _, c := range []struct {
		boot           linux.Boot
		blocker, cause string
	}{
		{linux.Boot{UsedTPM: true, Refused: true, Sealed: "timeout"}, "", "another machine (timeout)"},
		{linux.Boot{UsedTPM: true, Sealed: "damaged header"}, "", "damaged header"},
		{linux.Boot{TPMError: "no driver", Refused: true}, "no driver", "no driver"},
		{linux.Boot{}, "the initrd has not used the TPM", ""},
	} {
		m := ReadMachine(machine, &c.boot)
		if m.InitrdBlocks == c.boot.UsedTPM {
			t.Errorf("%+v: got %+v", c.boot, m)
		}
		if cause := record.Explain(m, &c.boot); m.Blocker != c.blocker || !strings.HasSuffix(cause, c.cause) {
			t.Errorf("%+v: got the blocker %q and the cause %q", c.boot, m.Blocker, cause)
		}
	}
}
