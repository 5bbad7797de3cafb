package boot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/images"
	"roost/images/disk/media"
	"roost/images/keys"
	"roost/images/uki/authenticode"
	"roost/test/e2e"
)

// TestFirmwareKeyRotation passes the key updates of a rotation to OVMF, from a kernel with a minimal init.
func TestFirmwareKeyRotation(t *testing.T) {
	s := start(t, "firmware/db-key")
	s.BuildEdge()
	s.Step("make the lab", s.MakeLab)
	var m *lab.Machine
	s.Step("rotate db, and sign a medium with each key", func(ctx context.Context) error {
		dir := s.Path("rotated")
		next := []string{"keys", "rotate", "next", "--force", "--yes", "--keys", dir}
		if err := e2e.Tool(ctx, "cp", "--archive", s.Fixture.Keys, dir); err != nil {
			return err
		}
		if err := s.Roost(ctx, "keys", "rotate", "start", "db", "--keys", dir); err != nil {
			return err
		}
		if err := s.Roost(ctx, next...); err != nil {
			return err
		}
		if err := s.Roost(ctx, next...); err != nil {
			return err
		}
		set, err := keys.Open(dir)
		if err != nil {
			return err
		}
		add := set.Rotation().Updates[0]
		revoke := set.Rotation().Updates[1]
		misdirected := add
		misdirected.Variable = "dbx"
		if err := s.keyMedium(ctx, "old.iso", s.Fixture.Keys, misdirected, add, revoke); err != nil {
			return err
		}
		if err := s.keyMedium(ctx, "new.iso", dir, add); err != nil {
			return err
		}
		m, err = s.Lab.Add(lab.Spec{Name: "vm", Memory: 1 << 30, Medium: s.Path("old.iso"), MediumKind: lab.SATACD,
			MediumFirst: true})
		return err
	})
	boots := func(iso, last string, want ...string) func(context.Context) error {
		return func(ctx context.Context) error {
			if err := m.Insert(s.Path(iso)); err != nil {
				return err
			}
			if err := m.PowerOn(ctx); err != nil {
				return err
			}
			err := awaitText(ctx, m.ConsoleLog(), last)
			if err == nil {
				err = m.PowerOff()
			}
			console, _ := os.ReadFile(m.ConsoleLog())
			for _, line := range want {
				if !strings.Contains(string(console), line) {
					err = errors.Join(err, fmt.Errorf("the console does not show %q", line))
				}
			}
			return err
		}
	}
	s.Step("the firmware accepts only the signed updates", boots("old.iso", "finished 3 updates",
		"dbx: written false, enforced true, db 3, dbx 0, due 1", "db: written true, enforced true, db 4, dbx 0, due 0",
		"dbx: written true, enforced true, db 4, dbx 1, due 0"))
	s.Step("it refuses the old signer", boots("old.iso", "Access Denied"))
	s.Step("it boots the new signer, and a repeated update changes nothing", boots("new.iso", "finished 1 updates",
		"db: written true, enforced true, db 4, dbx 1, due 0"))
}

// keyMedium writes an ISO image that the key set in dir has signed, and whose init writes the updates.
func (s *site) keyMedium(ctx context.Context, name, dir string, updates ...images.KeyUpdate) error {
	set, err := keys.Open(dir)
	if err != nil {
		return err
	}
	list, _ := json.Marshal(updates)
	image, err := s.MinimalUKI(ctx, "./test/e2e/boot/testdata/keyinit", "updates.json", list)
	if err != nil {
		return err
	}
	signer, cert := set.SecureBootDB()
	image, err = authenticode.Sign(image, signer, cert)
	if err != nil {
		return err
	}
	f, err := os.Create(s.Path(name))
	if err != nil {
		return err
	}
	medium := media.Enrollment{Name: "keys", Created: time.Now(), Loader: image}
	return errors.Join(media.WriteEnrollment(f, medium), f.Close())
}
