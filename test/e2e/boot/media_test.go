package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/lab"
	"roost/images/disk"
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
	s.Step("boot from SATA, USB, an SD card and a CD", s.bootMedia)
}

// bootMedia boots both images on machines without a network, which must print why they cannot join a site. The SD card
// represents eMMC, which QEMU does not emulate. The firmware cannot read it, so that machine loads its UKI from the
// CD.
func (s *site) bootMedia(ctx context.Context) error {
	partition, err := systemPartition(s.Path("edge.disk"))
	if err != nil {
		return err
	}
	image, disc := s.Path("edge.disk"), s.Path("edge.iso")
	unknown := regexp.MustCompile(`roost: this disk holds no identity`)
	group, ctx := errgroup.WithContext(ctx)
	for spec, want := range map[*lab.Spec]*regexp.Regexp{
		{Name: "sata", Image: image, DiskKind: "sata"}:                                 unknown,
		{Name: "usb", Image: image, DiskKind: "usb"}:                                   unknown,
		{Name: "card", Image: image, DiskKind: "sd", Medium: disc, ReadFrom: partition}: unknown,
		{Name: "iso", Medium: disc, Disk: -1}: regexp.MustCompile(
			`roost: no boot server of a site answered`),
	} {
		group.Go(func() error {
			start := time.Now()
			m, err := s.Lab.Add(*spec)
			if err != nil {
				return err
			}
			if err := errors.Join(m.SetCable(false), m.PowerOn(ctx)); err != nil {
				return err
			}
			if _, err := awaitConsole(ctx, m, want); err != nil {
				return fmt.Errorf("from %s: %w", spec.Name, err)
			}
			fmt.Fprintf(s.Out, "      up from %s after %s\n", spec.Name, e2e.Since(start))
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
