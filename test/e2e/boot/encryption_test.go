package boot

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images/disk"
	"roost/test/e2e"
)

const (
	worker    = "worker-0"
	partition = "/dev/disk/by-partlabel/state"
)

// TestEncryption changes the machine of an encrypted worker in planned and unplanned ways. [TestDemo] updates one, and
// rolls it back.
func TestEncryption(t *testing.T) {
	s := start(t, "firmware/tpm")
	s.Virtual = true
	s.Build("1", "edge-login")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", TPM: true, Disk: s.leastDisk()})})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("allow logins", s.AllowLogin)
	s.AddWorker()
	s.Step("its state partition is encrypted, with a key in its TPM", s.awaitEncrypted)
	s.Step("its disk has none of its secrets", s.checkSecrets(false))
	s.Step("it boots with add-ons, and with its TPM in lockout", s.bootWithAddons)
	s.Step("after its TPM is cleared, the site sends the key", s.clearTPM)
	s.Step("it boots after a planned change of dbx", func(ctx context.Context) error {
		return s.reboot(ctx, func() error {
			if err := s.shutDown(ctx, "--firmware"); err != nil {
				return err
			}
			return changeFirmware(ctx, s.Worker, lab.UpdateDBX)
		})
	})
	s.Step("root on a substituted state partition cannot unseal", s.substituteState)
	s.Step("without Secure Boot it refuses a wrong key, and takes the root key's", s.disableSecureBoot)
	s.Step("its disk is sealed in another machine, until the site sends the key", s.moveDisk)
	s.Step("a reset erases it, and powers it off", s.reset)
}

// TestEncryptedRotation replaces all keys to which the state of a worker is sealed.
func TestEncryptedRotation(t *testing.T) {
	s := start(t, "firmware/tpm-rotation")
	s.Virtual = true
	s.Build("1", "edge-login")
	s.BuildRotation("edge-login", "release", "db", "policy")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", TPM: true})})
	s.InstallPair()
	s.Step("allow logins", s.AllowLogin)
	for _, phase := range e2e.RotationPhases() {
		s.Step("update to the phase "+phase, func(ctx context.Context) error {
			if err := s.UpdateAll(phase, worker, "controller-0")(ctx); err != nil {
				return err
			}
			if err := s.AwaitRotation(ctx, phase); err != nil {
				return err
			}
			return s.awaitEncrypted(ctx)
		})
	}
	s.Step("after a power cut, it boots with its only key slot", func(ctx context.Context) error {
		return s.reboot(ctx, func() error { return s.Worker.Reset(ctx) })
	})
}

// leastDisk returns the size of the smallest disk for release 1, on which a conversion and a reset are quick.
func (s *site) leastDisk() int64 {
	release, err := s.Open(s.T.Context(), "1")
	if err != nil {
		s.T.Fatal(err)
	}
	return release.Document.Needs.Disk
}

// awaitEncrypted waits until the worker is encrypted, and its key is bound to its firmware settings.
func (s *site) awaitEncrypted(ctx context.Context) error {
	_, err := s.AwaitHost(ctx, worker, func(h *api.Host) error {
		if state := h.Encryption.String(); state != string(api.Encrypted) {
			return errors.New(state)
		}
		return e2e.Serving(h)
	})
	return err
}

// reboot runs a function that restarts the worker, and waits until that has only the key slot of its new boot.
func (s *site) reboot(ctx context.Context, restart func() error) error {
	if err := s.awaitNextBoot(ctx, restart); err != nil {
		return err
	}
	if err := s.awaitEncrypted(ctx); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		return s.Script(ctx, s.Worker,
			`test $(cryptsetup luksDump --dump-json-metadata `+partition+` | grep -c '"systemd-tpm2"') = 1`)
	})
}

func (s *site) awaitNextBoot(ctx context.Context, restart func() error) error {
	var before api.Host
	if err := s.Query(ctx, &before, "host", "show", worker); err != nil {
		return err
	}
	if err := restart(); err != nil {
		return err
	}
	_, err := s.AwaitHost(ctx, worker, func(h *api.Host) error {
		if h.BootID == before.BootID {
			return errors.New("it has not booted again")
		}
		return e2e.Serving(h)
	})
	return err
}

func (s *site) shutDown(ctx context.Context, flags ...string) error {
	if err := s.Roost(ctx, append([]string{"host", "shutdown", worker, "--force"}, flags...)...); err != nil {
		return err
	}
	return s.awaitOff(ctx)
}

func (s *site) awaitOff(ctx context.Context) error {
	return s.Eventually(ctx, func() error {
		if s.Worker.Running() {
			return errors.New("the machine is on")
		}
		return nil
	})
}

func changeFirmware(ctx context.Context, m *lab.Machine, change lab.FirmwareChange) error {
	if err := m.PowerOff(); err != nil {
		return err
	}
	if err := m.ChangeFirmware(change); err != nil {
		return err
	}
	return m.PowerOn(ctx)
}

// checkSecrets returns the step that searches the worker's raw disk for its private keys and a file of a workload.
func (s *site) checkSecrets(want bool) func(context.Context) error {
	return func(ctx context.Context) error {
		secrets, err := s.Exec(ctx, s.Worker, `cd /var/lib/roost
			test -e /var/secret || cat /proc/sys/kernel/random/uuid >/var/secret; sync; cat /var/secret
			sed -n 3p identity/node.key; sed -n 5p identity/ssh_host_ed25519_key
			grep -soE '([a-z]{8}-){7}[a-z]{8}' encryption.json || true`)
		for i, secret := range strings.Fields(secrets) {
			if found, failed := contains(s.Worker.DiskPath(), secret); found != want || failed != nil {
				err = errors.Join(err, failed, fmt.Errorf("secret %d is on the disk: %v, want %v", i, found, want))
			}
		}
		return err
	}
}

// contains reports whether a sparse file has a text.
func contains(path, text string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	const step = 4 << 20
	buffer := make([]byte, step+len(text))
	for at := int64(0); ; at += step {
		at, err = f.Seek(at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return false, nil
		}
		n, err := f.ReadAt(buffer, at)
		if err != nil && err != io.EOF {
			return false, err
		}
		if bytes.Contains(buffer[:n], []byte(text)) {
			return true, nil
		}
	}
}

// tpm sends a command to the worker's TPM, and returns the response. Both are in hexadecimal.
func (s *site) tpm(ctx context.Context, command string) (string, error) {
	return s.Exec(ctx, s.Worker, "exec 3<>/dev/tpmrm0; echo "+strings.ReplaceAll(command, " ", "")+
		" | basenc -d --base16 >&3; dd bs=4096 count=1 status=none <&3 | basenc --base16")
}

func (s *site) bootWithAddons(ctx context.Context) error {
	// TPM2_DictionaryAttackParameters with no tries, and TPM2_GetCapability for TPM_PT_PERMANENT
	const lock = "8002 00000027 0000013A 4000000A 00000009 40000009 0000 00 0000 00000000 00015180 00015180"
	const query = "8001 00000016 0000017A 00000006 00000200 00000001"
	if _, err := s.tpm(ctx, lock); err != nil {
		return err
	}
	err := s.reboot(ctx, func() error {
		if err := s.ChangeHost(ctx, worker,
			func(c *spec.Config) { c.KernelAddons = []string{"iommu-passthrough", "nosmt"} }); err != nil {
			return err
		}
		if err := s.awaitAlarm(ctx, "kernel-addons-pending", ""); err != nil {
			return err
		}
		// it needs no bridge
		if err := s.awaitEncrypted(ctx); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "restart", worker)
	})
	if err != nil {
		return err
	}
	if flags, err := s.tpm(ctx, query); err != nil || !strings.ContainsAny(flags[len(flags)-3:][:1], "2367") {
		return errors.Join(err, fmt.Errorf("the TPM is not in lockout: %s", flags))
	}
	return s.Script(ctx, s.Worker, "grep 'iommu=pt nosmt' /proc/cmdline")
}

func (s *site) awaitAlarm(ctx context.Context, kind, text string) error {
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		return slices.ContainsFunc(list, func(a api.Alarm) bool {
			return a.Kind == kind && e2e.IsPresent(a) && strings.Contains(a.Text, text)
		})
	})
}

func (s *site) clearTPM(ctx context.Context) error {
	if err := s.Refused(ctx, []string{"state partition is open"}, "host", "recover", worker, "--yes"); err != nil {
		return err
	}
	return s.recovery(ctx, func() error {
		console := s.workerConsole()
		if err := changeFirmware(ctx, s.Worker, lab.ClearTPM); err != nil {
			return err
		}
		if err := console.shows(ctx, "restarting to try the TPM again", "waits for its recovery key",
			"Restart +after 5 minutes"); err != nil {
			return err
		}
		if err := s.awaitAlarm(ctx, "state-sealed", "TPM was cleared"); err != nil {
			return err
		}
		if err := s.Refused(ctx, []string{"stolen", "--yes"}, "host", "recover", worker); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "recover", worker, "--yes")
	})
}

// recovery is like reboot, and also waits until the worker has replaced its key slot.
func (s *site) recovery(ctx context.Context, run func() error) error {
	if err := s.reboot(ctx, run); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		return s.Script(ctx, s.Worker, `journalctl -b -u roostd | grep 'sealed a key'
			cmp /etc/machine-id /var/lib/roost/identity/machine-id; test $(uname -n) = `+worker)
	})
}

// statePartition returns the place of the state partition in a disk.
func statePartition(path string) (disk.Partition, error) {
	f, err := os.Open(path)
	if err != nil {
		return disk.Partition{}, err
	}
	defer f.Close()
	size, _ := f.Seek(0, io.SeekEnd)
	table, err := disk.Read(f, size)
	if err != nil {
		return disk.Partition{}, err
	}
	p, _ := table.Find(disk.State)
	return p, nil
}

// substituteState boots a plain copy of the state. That gives root, with the same values in PCR 7, 12 and 14.
func (s *site) substituteState(ctx context.Context) error {
	const readPCRs = "cd /sys/class/tpm/tpm0/pcr-sha256; cat 7 12 14"
	path := s.Worker.DiskPath()
	saved := s.Path("saved.raw")
	pcrs, err := s.Exec(ctx, s.Worker, readPCRs)
	encoded, failed := s.Exec(ctx, s.Worker, "sync; tar -C /var -cz --exclude=encryption.json lib/roost | base64")
	files, _ := base64.StdEncoding.DecodeString(encoded)
	p, missing := statePartition(path)
	if err != nil {
		return err
	}
	if failed != nil {
		return failed
	}
	if missing != nil {
		return missing
	}
	if err := os.WriteFile(s.Path("state.tgz"), files, 0o600); err != nil {
		return err
	}
	err = s.awaitNextBoot(ctx, func() error {
		script := fmt.Sprintf(`cd %[1]s; cp --sparse=always %[2]s %[3]s; mkdir state; tar -C state -xf state.tgz
			dd if=%[2]s of=state/header bs=1M skip=%[4]d count=17; dd if=/dev/zero of=%[2]s bs=1M seek=%[4]d count=16 conv=notrunc
			mkfs.ext4 -qF -E nodiscard,offset=%[5]d -d state %[2]s %[6]dk`,
			s.Path(), path, saved, p.Offset>>20, p.Offset, (p.Size-disk.StateTail)>>10)
		if err := s.Worker.PowerOff(); err != nil {
			return err
		}
		if err := e2e.Tool(ctx, "sh", "-ec", script); err != nil {
			return err
		}
		return s.Worker.PowerOn(ctx)
	})
	if err != nil {
		return err
	}
	if now, err := s.Exec(ctx, s.Worker, readPCRs); err != nil || now != pcrs {
		return errors.Join(err, fmt.Errorf("the PCRs are %s, want %s", now, pcrs))
	}
	err = s.Script(ctx, s.Worker, `for attempt in 1 2; do
			if SYSTEMD_LOG_LEVEL=debug cryptsetup open --test-passphrase --token-only /var/header --debug >/run/out 2>&1; then
				exit 1
			fi
			grep -i 'find signature\|No matching TPM2 token' /run/out; /usr/lib/systemd/systemd-pcrextend enter-initrd
		done`)
	if err != nil {
		return err
	}
	if err := s.awaitAlarm(ctx, "state-unencrypted", "auto"); err != nil {
		return err
	}
	if err := s.Worker.PowerOff(); err != nil {
		return err
	}
	return os.Rename(saved, path)
}

func (s *site) disableSecureBoot(ctx context.Context) error {
	err := s.awaitNextBoot(ctx, func() error {
		var sealed api.SealedHost
		err := changeFirmware(ctx, s.Worker, lab.SecureBootOff)
		if err == nil {
			err = s.awaitAlarm(ctx, "state-sealed", "Secure Boot is off")
		}
		if err == nil {
			err = s.Query(ctx, &sealed, "host", "recover", worker, "--dry-run")
		}
		wrong := strings.Repeat("cbdefghi-", 8) + "\r\nfingerprint: " + sealed.Fingerprint + "\r\n"
		if err != nil {
			return err
		}
		if err := os.WriteFile(s.Path("wrong.key"), []byte(wrong), 0o600); err != nil {
			return err
		}
		if err := s.Refused(ctx, []string{"the recovery key is wrong"},
			"host", "recover", worker, "--yes", "--key-file", s.Path("wrong.key")); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "recover", worker, "--yes", "--root-key", s.Path("site", "root.key"))
	})
	if err != nil {
		return err
	}
	_, err = s.AwaitHost(ctx, worker, func(h *api.Host) error {
		if state := h.Encryption.String(); state != "encrypted; Secure Boot is off" {
			return errors.New(state)
		}
		return nil
	})
	return err
}

func (s *site) moveDisk(ctx context.Context) error {
	return s.recovery(ctx, func() (err error) {
		if err := s.Worker.PowerOff(); err != nil {
			return err
		}
		s.Worker, err = s.Lab.Add(lab.Spec{Name: "m3", TPM: true, Image: s.Worker.DiskPath(), Disk: s.Worker.Disk})
		if err != nil {
			return err
		}
		if err := s.Worker.PowerOn(ctx); err != nil {
			return err
		}
		address, err := (&screen{Machine: s.Worker, site: s}).await(ctx, `Addresses +([0-9.]+)\s`)
		if err != nil {
			return err
		}
		return s.Roost(ctx, "host", "recover", worker, "--yes", "--address", address)
	})
}

// reset also shows that the other machine's TPM opens the disk now, because the request is in the state.
func (s *site) reset(ctx context.Context) error {
	const record = `"type":"roost-recovery","keyslots"`
	if found, err := contains(s.Worker.DiskPath(), record); !found {
		return errors.Join(err, errors.New("the disk has no LUKS header"))
	}
	if err := s.Roost(ctx, "host", "reset", worker, "--yes", "--wait"); err != nil {
		return err
	}
	if err := s.awaitOff(ctx); err != nil {
		return err
	}
	found, err := contains(s.Worker.DiskPath(), record)
	if _, noTable := statePartition(s.Worker.DiskPath()); found || noTable == nil {
		return errors.New("the disk still has its LUKS header or its partition table")
	}
	if err != nil {
		return err
	}
	return s.Refused(ctx, []string{"cannot find"}, "host", "recovery-key", worker)
}
