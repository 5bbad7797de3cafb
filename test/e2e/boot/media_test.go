package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/lab"
	"roost/images/disk"
	"roost/images/disk/medium"
	"roost/images/sleep"
	"roost/test/e2e"
)

// TestMedia boots the disk image and the ISO image of a release.
func TestMedia(t *testing.T) {
	s := start(t, "firmware/media")
	s.BuildEdge()
	for _, kind := range []string{"disk", "iso"} {
		s.Step("write its "+kind+" image", func(ctx context.Context) error {
			return s.Roost(ctx, "image", kind, s.Depot("1"), s.Path("edge."+kind), "--release", s.Digest("1"))
		})
	}
	s.Step("make the lab", s.MakeLab)
	s.Step("write truncated, damaged and foreign ISO images", s.writeBadMedia)
	s.Step("a BIOS prints that Roost needs UEFI", s.bootBIOS)
	s.Step("boot the ISO image from a stick and from CDs", s.bootISO)
	s.Step("the initrd names the cause of a failure", s.failISO)
	s.Step("boot the disk image from SATA, USB and an SD card", s.bootDisks)
}

func (s *site) writeBadMedia(context.Context) error {
	image, err := os.ReadFile(s.Path("edge.iso"))
	if err != nil {
		return err
	}
	m, err := medium.Open(bytes.NewReader(image), int64(len(image)))
	if err != nil {
		return err
	}
	s.Figure("ISO image", fmt.Sprint(m.Size>>20, " MiB"))
	s.Figure("its files in memory", fmt.Sprint((m.Archive.Size+m.Expanded)>>20, " MiB"))
	other, err := os.Create(s.Path("other.iso"))
	if err != nil {
		return err
	}
	m.Release = "other 1"
	m.RootHash = "0"
	err = errors.Join(m.Verify(), m.Copy(other, nil), medium.Finish(other, m.Header), other.Close())
	middle := m.Archive.Offset + m.Archive.Size/2
	image[middle] ^= 1
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.Path("damaged.iso"), image, 0o600); err != nil {
		return err
	}
	return os.WriteFile(s.Path("truncated.iso"), image[:middle], 0o600)
}

func (s *site) bootBIOS(ctx context.Context) error {
	notice := []action{prints("Roost needs UEFI")}
	return s.bootAll(ctx, map[*lab.Spec][]action{
		{Name: "biosusb", BIOS: true, Medium: s.Path("edge.iso"), MediumFirst: true}:     notice,
		{Name: "bioscd", BIOS: true, Medium: s.Path("edge.iso"), MediumKind: lab.SATACD}: notice,
	})
}

func (s *site) bootISO(ctx context.Context) error {
	if err := s.Lab.StartDHCP(); err != nil {
		return err
	}
	iso := s.Path("edge.iso")
	started := prints("roost: starting the system")
	leased := func(ctx context.Context, m *lab.Machine) error {
		return awaitText(ctx, s.Lab.Path("dhcp.leases"), m.MAC())
	}
	return s.bootAll(ctx, map[*lab.Spec][]action{
		{Name: "stick", Medium: iso, MediumFirst: true}: {prints("from /dev/sda into"), started, insert(""), leased},
		{Name: "box", Kind: lab.Container, Medium: iso}: {leased},
		{
			Name: "bmc", Medium: iso, MediumKind: lab.USBCD, MediumDelay: 30 * time.Second,
			ReadFrom: "11111111-2222-3333-4444-555555555555", // some firmware reports a partition for a CD
		}: {prints("from /dev/sr0 into"), started},
		{Name: "disc", Medium: s.Path("truncated.iso"), MediumKind: lab.SATACD}: {
			prints("the medium is truncated"), insert(s.Path("other.iso")),
			prints("it has another release"), insert(iso), started,
		},
	})
}

func (s *site) failISO(ctx context.Context) error {
	iso := s.Path("edge.iso")
	damaged := s.Path("damaged.iso")
	return s.bootAll(ctx, map[*lab.Spec][]action{
		{Name: "pulled", Medium: iso}: {
			prints("into memory"), insert(""), prints("if it was removed"),
		},
		{Name: "damaged", Medium: damaged}:              {prints("the medium is damaged")},
		{Name: "small", Medium: iso, Memory: 512 << 20}: {prints("give it at least 2048 MiB")},
	})
}

// bootDisks boots machines that must print why they cannot join a site. The SD card represents eMMC, which QEMU does
// not emulate. The firmware cannot read it, so that machine loads its UKI from a CD that the kernel does not see.
func (s *site) bootDisks(ctx context.Context) error {
	image := s.Path("edge.disk")
	unknown := []action{prints("roost: this disk holds no identity")}
	partition, err := systemPartition(image)
	if err != nil {
		return err
	}
	if err := s.Lab.StopDHCP(); err != nil {
		return err
	}
	return s.bootAll(ctx, map[*lab.Spec][]action{
		{Name: "sata", Image: image, DiskKind: "sata"}: unknown,
		{Name: "usb", Image: image, DiskKind: "usb"}:   unknown,
		{
			Name: "card", Image: image, DiskKind: "sd", ReadFrom: partition,
			Medium: s.Path("edge.iso"), MediumKind: lab.USBCD, MediumDelay: time.Hour,
		}: unknown,
	})
}

// action changes a running machine, or waits for it.
type action func(context.Context, *lab.Machine) error

func insert(path string) action {
	return func(_ context.Context, m *lab.Machine) error { return m.Insert(path) }
}

func prints(text string) action {
	return func(ctx context.Context, m *lab.Machine) error { return awaitText(ctx, m.ConsoleLog(), text) }
}

// awaitText waits until a file contains text. It fails after another error of the initrd.
func awaitText(ctx context.Context, path, text string) error {
	for {
		log, err := os.ReadFile(path)
		if err != nil || bytes.Contains(log, []byte(text)) {
			return err
		}
		if bytes.Contains(log, []byte("; rebooting in")) || !sleep.For(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%q is missing in %s, which ends with\n%s", text, path, log[max(0, len(log)-2000):])
		}
	}
}

// bootAll starts machines, runs their actions, and removes them.
func (s *site) bootAll(ctx context.Context, machines map[*lab.Spec][]action) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(2)
	for spec, actions := range machines {
		group.Go(func() error {
			start := time.Now()
			m, err := s.Lab.Add(*spec)
			if err == nil {
				err = m.PowerOn(ctx)
			}
			for i := 0; err == nil && i < len(actions); i++ {
				err = actions[i](ctx, m)
			}
			if err != nil {
				return fmt.Errorf("machine %s: %w", spec.Name, err)
			}
			fmt.Fprintf(s.Out, "      %s passed after %s\n", spec.Name, e2e.Since(start))
			return m.Remove()
		})
	}
	return group.Wait()
}

// systemPartition returns the UUID of the EFI system partition on a disk image.
func systemPartition(image string) (string, error) {
	f, err := os.Open(image)
	if err != nil {
		return "", err
	}
	defer f.Close() // opened for reading
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	table, err := disk.Read(f, info.Size())
	if err != nil {
		return "", err
	}
	esp, ok := table.Find(disk.ESPA)
	if !ok {
		return "", fmt.Errorf("%s has no EFI system partition", image)
	}
	return esp.UUID.String(), nil
}
