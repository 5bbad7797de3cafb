package boot

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images/disk"
	"roost/test/e2e"
	"roost/test/powercut"
	"roost/updater/luks"
	"roost/updater/luks/lukstest"
)

// TestConversion encrypts a worker in place, and replays power cuts in the recording of its disk.
func TestConversion(t *testing.T) {
	s := start(t, "firmware/conversion")
	s.Virtual = true
	s.Build("1", "edge-login")
	size := s.leastDisk()
	recording := lab.Recording{Dir: s.Path("recording")}
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"),
		e2e.VM(lab.Spec{Name: "m2", TPM: true, WriteLog: true, Disk: size})})
	s.Step("install the first controller, a container", s.InstallController)
	s.Step("allow logins, and turn encryption off", func(ctx context.Context) error {
		if err := s.AllowLogin(ctx); err != nil {
			return err
		}
		return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.DiskEncryption = spec.EncryptionOff })
	})
	s.AddWorker()
	s.Step("write files", func(ctx context.Context) error {
		return s.Script(ctx, s.Worker, `mkdir /var/files; cd /var/files
			head -c 64M /dev/urandom | split -b 128K; md5sum x* >sums; sync`)
	})
	s.Step("its disk has its secrets", s.checkSecrets(true))
	s.Step("convert it, with a reset in between", func(ctx context.Context) error { return s.convert(ctx, recording) })
	s.Step("its disk has none of its secrets", s.checkSecrets(false))
	var old api.RecoveryKeys
	s.Step("replace its recovery key", func(ctx context.Context) error {
		var next api.RecoveryKeys
		if err := s.Query(ctx, &old, "host", "recovery-key", worker); err != nil {
			return err
		}
		if err := s.Roost(ctx, "host", "encrypt", worker, "--new-recovery-key"); err != nil {
			return err
		}
		if err := s.Query(ctx, &next, "host", "recovery-key", worker); err != nil {
			return err
		}
		return s.Script(ctx, s.Worker, fmt.Sprintf(`opens() {
				printf $1 | cryptsetup open --test-passphrase --disable-external-tokens -d - %s
			}; opens %s && ! opens %s && ! opens $(cryptsetup luksUUID %[1]s)`, partition, next.Keys[0], old.Keys[0]))
	})
	s.Step("it grows with its disk, and has its files", func(ctx context.Context) error {
		if err := s.reboot(ctx, func() error {
			if err := s.Worker.PowerOff(); err != nil {
				return err
			}
			if err := os.Truncate(s.Worker.DiskPath(), size+2<<30); err != nil {
				return err
			}
			return s.Worker.PowerOn(ctx)
		}); err != nil {
			return err
		}
		if err := s.Script(ctx, s.Worker,
			`cd /var/files; md5sum --quiet -c sums; test $(df --output=size -m . | tail -1) -gt 2048`); err != nil {
			return err
		}
		return s.Worker.PowerOff()
	})
	s.Step("time plain and encrypted boots", func(ctx context.Context) error {
		return s.timeBoots(ctx, recording.Base())
	})
	s.Step("replay power cuts", func(ctx context.Context) error { return s.replayConversion(ctx, recording, old.Keys) })
}

// timeBoots measures the time from power-on until roostd runs, with copies of the worker's disk from before and after
// its conversion.
func (s *site) timeBoots(ctx context.Context, plain string) error {
	disks := map[string]string{"plain": plain, "encrypted": s.Path("encrypted.raw")}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	if err := os.Rename(s.Worker.DiskPath(), disks["encrypted"]); err != nil {
		return err
	}
	for i, name := range []string{"encrypted", "plain"} {
		err := e2e.Tool(ctx, "cp", "--sparse=always", disks[name], s.Worker.DiskPath())
		if err != nil {
			return err
		}
		if err := s.Worker.PowerOn(ctx); err != nil {
			return err
		}
		log, _ := os.ReadFile(s.Worker.ConsoleLog())
		start := time.Now()
		console := &screen{Machine: s.Worker, site: s, seen: len(log)}
		err = console.shows(ctx, runsLine.String())
		used, failed := s.Worker.CPUTime()
		s.Figure(fmt.Sprint("boot ", i+1, ", ", name),
			fmt.Sprintf("%s, with %.1f s of CPU time", e2e.Since(start), used.Seconds()))
		if err != nil {
			return err
		}
		if failed != nil {
			return failed
		}
		if err := s.Worker.PowerOff(); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) convert(ctx context.Context, r lab.Recording) error {
	err := os.Mkdir(r.Dir, 0o700)
	if err != nil {
		return err
	}
	if err := s.Worker.Record(ctx, r); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"cannot be undone", "--yes"}, "host", "encrypt", worker); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "encrypt", worker, "--yes"); err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, worker, func(h *api.Host) error {
		if e := h.Encryption; e.State != api.Encrypted && e.Percent < 10 {
			return errors.New(e.String())
		}
		return nil
	})
	if err != nil || h.Encryption.State != api.Encrypting {
		return errors.Join(err, errors.New("the conversion was not seen in progress"))
	}
	s.Figure("state before the reset", h.Encryption.String())
	if err := s.reboot(ctx, func() error { return s.Worker.Reset(ctx) }); err != nil {
		return err
	}
	return s.Worker.StopRecording(ctx, func() error { return nil })
}

// conversionCuts returns torn states: while the header is first written, at its later updates, and while data moves.
func conversionCuts(log *powercut.Log, p disk.Partition) (cuts []powercut.State) {
	var phases [3][]int
	marks := 0
	for i, e := range log.Entries {
		switch at := e.Offset - p.Offset; {
		case at == p.Size-disk.StateTail && e.Length == 4096 && marks < 2:
			marks++
		case marks == 1 && at >= 0 && at < luks.HeaderSize:
			phases[0] = append(phases[0], i)
		case marks == 2 && at >= 0 && at < luks.HeaderSize:
			phases[1] = append(phases[1], i)
		case marks == 2 && at >= 0 && e.Length >= 256<<10:
			phases[2] = append(phases[2], i)
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i, count := range []int{4, 8, 8} {
		for n := range min(count, len(phases[i])) {
			entry := phases[i][n*(len(phases[i])-1)/(count-1)]
			cuts = append(cuts, powercut.State{Cut: entry + 1, Mode: powercut.Torn512, Seed: random.Uint64()})
		}
	}
	return cuts
}

func (s *site) replayConversion(ctx context.Context, r lab.Recording, keys []string) error {
	f, err := os.Open(r.Log())
	if err != nil {
		return err
	}
	defer f.Close()
	info, _ := f.Stat()
	log, err := powercut.Open(f, info.Size())
	p, missing := statePartition(r.Base())
	if err := errors.Join(err, missing); err != nil {
		return err
	}
	var found []string
	for _, cut := range conversionCuts(log, p) {
		path := s.Path("state.raw")
		if err := (powercut.Record{Base: r.Base(), Log: r.Log()}).ExtractState(cut, path); err != nil {
			return err
		}
		state, err := lukstest.Decrypt(ctx, path, keys...)
		if err != nil {
			return fmt.Errorf("power cut at %+v, %s: %w", cut, state, err)
		}
		if err := e2e.Tool(ctx, "sh", "-ec", "cd "+s.Path()+`; e2fsck -p state.raw || test $? -lt 4; e2fsck -fn state.raw
				rm -rf files; debugfs -R 'rdump /files .' state.raw; cd files; md5sum --quiet -c sums`); err != nil {
			return fmt.Errorf("power cut at %+v, %s: %w", cut, state, err)
		}
		found = append(found, state)
		s.Progress(fmt.Sprint(cut))
	}
	s.Figure("power cuts that lose none of 512 files", fmt.Sprint(len(found), found))
	if len(found) != 20 || len(slices.Compact(found)) < 10 {
		return fmt.Errorf("want 20 power cuts across the conversion, got %v", found)
	}
	return nil
}
