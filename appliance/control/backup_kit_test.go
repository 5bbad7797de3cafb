package control

import (
	"log/slog"
	"testing"

	"roost/appliance/backup"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

func TestKitIsOutdatedWhenItsControllerLeaves(t *testing.T) {
	t.Parallel()
	c := only(t, slog.New(slog.DiscardHandler))
	defer c.Close()
	section := &spec.BackupTarget{Directory: "/mnt/backups"}
	_, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		for _, host := range []string{"signer", "other"} {
			trust.RegisterAuthority(tx, host, images.DigestOf([]byte(host)), nil)
		}
		backup.RecordKit(tx, store.Actor{Name: "operator/ann"}, section, images.DigestOf([]byte("signer")))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"other", "signer"} {
		_, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
			trust.Retire(tx, host)
			if got := backup.KitStatus(tx, section); got.Outdated != (host == "signer") {
				t.Errorf("without the controller %s, the kit is %+v", host, got)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestKitIgnoresPlaceholderOfShare(t *testing.T) {
	t.Parallel()
	c := only(t, slog.New(slog.DiscardHandler))
	defer c.Close()
	_, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		section := &spec.BackupTarget{SMB: &spec.SMBShare{Server: "nas", Share: "backups"}}
		backup.RecordKit(tx, store.Actor{Name: "operator/ann"}, section, images.DigestOf([]byte("signer")))
		section.Directory = "/smb-needs-a-later-release"
		if backup.KitStatus(tx, section).Outdated {
			t.Error("a write of release 0.4 outdates the kit")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
