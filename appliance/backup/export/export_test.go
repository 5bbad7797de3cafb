package export

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup/repository"
	"roost/appliance/spec"
)

func TestExportBackup(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), nil)
	if err != nil {
		t.Fatal(err)
	}
	config := repository.Config{
		Target: &spec.BackupTarget{Directory: t.TempDir()}, Password: "p", Root: &key.PublicKey, Create: true,
	}
	r, err := repository.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close(t.Context())
	disk := append([]byte("data"), make([]byte, repository.ChunkSize)...) // it ends with a hole
	if _, err := r.Save(t.Context(), &repository.Item{
		Name: "vm/1", Labels: map[string]string{"name": "web"},
		Disks: []repository.Disk{{Name: "sda", Size: int64(len(disk)), Data: bytes.NewReader(disk)}},
		Files: map[string]*io.SectionReader{"tpm.gz": io.NewSectionReader(strings.NewReader("tpm"), 0, 3)},
	}); err != nil {
		t.Fatal(err)
	}
	location := &api.DataRepository{Target: *config.Target, Password: "p"}
	if all, err := (Reader{}).List(t.Context(), location); err != nil || len(all.Items) != 1 {
		t.Fatalf("the backups are %v: %v", all, err)
	}
	from := &api.DataRepository{Target: *config.Target, Password: "p"}
	dir := filepath.Join(t.TempDir(), "web")
	if err := (Reader{}).Export(t.Context(), from, "vm/web", dir, t.Output()); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]byte{"sda.raw": disk, "tpm.gz": []byte("tpm")} {
		if got, err := os.ReadFile(filepath.Join(dir, name)); !bytes.Equal(got, want) {
			t.Errorf("%s has %d bytes: %v", name, len(got), err)
		}
	}
	err = Reader{}.Export(t.Context(), from, "web", dir, t.Output())
	if err == nil || !strings.Contains(err.Error(), "name a new directory") {
		t.Errorf("an export to an earlier one: %v", err)
	}
}
