package released

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/backup/export"
	"roost/appliance/backup/repository"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// storedRepository is a repository of data backups that a release wrote.
type storedRepository struct {
	dir     string
	site    string // name
	root    *ecdsa.PrivateKey
	from    api.DataRepository
	backups []api.DataBackup // as that release listed them
}

// openRepository opens one of the directories of testdata/fourth-backups.tar.zst, which release 0.4 (2dd47d63) wrote.
// Each has the repository in data, its root.key, the list of its backups in backups.json, and in exported.sha256 the
// digests of all files that the release exported from them.
//
//   - shop is from three runs of a site without Ceph. It has the site's item, three images, and VMs on local disks:
//     web with BIOS; efi with UEFI and a TPM; gone, whose image selects UEFI, and which was deleted before the last
//     run; and till, which was installed from an ISO before that run. Beside it are site.yaml, the list of the VMs in
//     vms.json, and libvirt's definitions in domains.
//   - trees has files, a bucket and a disk of several chunks. They were saved three times, and pruned to two backups.
//
// To write the data again, in a checkout of 2dd47d63:
//
//	git apply fourth.patch
//	make soak NAME=openstack/local
//	FOURTH=$PWD/out/trees go test ./appliance/backup/export -run 'TestFourth$'
//	sh fourth.sh
func openRepository(t *testing.T, name string) *storedRepository {
	t.Helper()
	s := &storedRepository{dir: filepath.Join(unpackFile(t, "fourth-backups.tar.zst"), name)}
	s.site = map[string]string{"shop": "demo", "trees": "trees"}[name]
	s.from.Target = spec.BackupTarget{Directory: filepath.Join(s.dir, "data")}
	var list api.DataBackups
	if err := json.Unmarshal(s.read(t, "backups.json"), &list); err != nil || len(list.Items) == 0 {
		t.Fatalf("no backups: %v", err)
	}
	s.backups = list.Items
	var err error
	s.root, err = trust.ParseKey(s.read(t, "root.key"))
	if err != nil {
		t.Fatal(err)
	}
	s.from.Password, err = repository.Unlock(t.Context(), &s.from.Target, s.from.AsOf, s.root)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *storedRepository) read(t *testing.T, name string) []byte {
	t.Helper()
	return readFile(t, filepath.Join(s.dir, name))
}

// open opens the repository as its site does.
func (s *storedRepository) open(t *testing.T) *repository.Repository {
	t.Helper()
	r, err := repository.Open(t.Context(), repository.Config{
		Target: &s.from.Target, Password: s.from.Password, Site: s.site, Root: &s.root.PublicKey,
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// verify checks the content of all backups, and returns them.
func (s *storedRepository) verify(t *testing.T) []*repository.Backup {
	t.Helper()
	r := s.open(t)
	defer r.Close(t.Context())
	all, err := r.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range all {
		if err := r.Verify(t.Context(), b); err != nil {
			t.Errorf("%s: %v", b.Item, err)
		}
	}
	return all
}

// export writes a backup to a new directory, and returns that.
func (s *storedRepository) export(t *testing.T, ref string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "exported")
	if err := (export.Reader{}).Export(t.Context(), &s.from, ref, dir, t.Output()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// checkExport checks that a backup has each file that the release exported from it.
func (s *storedRepository) checkExport(t *testing.T, id string) {
	t.Helper()
	dir := s.export(t, id)
	compared := 0
	for line := range strings.Lines(string(s.read(t, "exported.sha256"))) {
		want, name, found := strings.Cut(strings.TrimSuffix(line, "\n"), "  "+id+"/")
		if !found {
			continue
		}
		compared++
		if got := digestOf(t, filepath.Join(dir, name)); got != want {
			t.Errorf("%s of backup %s has the digest %s, want %s", name, id, got, want)
		}
	}
	if compared == 0 {
		t.Errorf("no file of backup %s is recorded", id)
	}
}

func digestOf(t *testing.T, path string) string {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", hash.Sum(nil))
}

// TestFourthDataBackups lists, exports and verifies every backup.
func TestFourthDataBackups(t *testing.T) {
	for _, name := range []string{"shop", "trees"} {
		t.Run(name, func(t *testing.T) {
			s := openRepository(t, name)
			list, err := export.Reader{}.List(t.Context(), &s.from)
			if err != nil {
				t.Fatal(err)
			}
			now, err := json.Marshal(list)
			if err != nil {
				t.Fatal(err)
			}
			var recorded answers
			then := recorded.storedPart(decode(t, s.read(t, "backups.json")))
			for _, difference := range lost("", then, recorded.storedPart(decode(t, now))) {
				t.Error(difference)
			}
			for _, b := range s.backups {
				s.checkExport(t, b.ID)
			}
			if all := s.verify(t); len(all) != len(s.backups) {
				t.Errorf("%d backups, want %d", len(all), len(s.backups))
			}
		})
	}
}

// TestFourthDataBackupsContinue adds a backup to one item, and expires all but the newest backup of each.
func TestFourthDataBackupsContinue(t *testing.T) {
	for _, name := range []string{"shop", "trees"} {
		t.Run(name, func(t *testing.T) {
			s := openRepository(t, name)
			newest := map[string]*repository.Backup{}
			for _, b := range s.verify(t) {
				if known := newest[b.Item]; known == nil || b.Sequence > known.Sequence {
					newest[b.Item] = b
				}
			}
			withDisk := s.backups[slices.IndexFunc(s.backups, func(b api.DataBackup) bool { return len(b.Disks) > 0 })]
			const content = "written by a later release"
			r := s.open(t)
			defer r.Close(t.Context())
			added, err := r.Save(t.Context(), &repository.Item{
				Name: withDisk.Kind + "/" + withDisk.Item, Time: time.Now(),
				Disks: []repository.Disk{{Name: "disk", Size: int64(len(content)), Data: strings.NewReader(content)}},
			})
			if err != nil {
				t.Fatal(err)
			}
			if err := r.Prune(t.Context(), repository.Retention{}); err != nil {
				t.Fatal(err)
			}

			newest[added.Item] = added
			remaining := s.verify(t)
			if len(remaining) != len(newest) {
				t.Errorf("%d backups remain of %d items", len(remaining), len(newest))
			}
			for _, b := range remaining {
				if b.ID != newest[b.Item].ID {
					t.Errorf("%s has the backup %s, want %s", b.Item, b.ID, newest[b.Item].ID)
				}
			}
			if got := readFile(t, filepath.Join(s.export(t, added.ID), "disk.raw")); string(got) != content {
				t.Errorf("the new backup has %q", got)
			}
		})
	}
}

// TestFourthSiteItem decrypts the site's own backup, with OpenStack's databases, from its backups of data.
func TestFourthSiteItem(t *testing.T) {
	s := openRepository(t, "shop")
	site, err := trust.ParseSite(s.read(t, "site.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	roots, err := certificate.ParseChain([]byte(site.Root))
	if err != nil {
		t.Fatal(err)
	}
	file := readFile(t, filepath.Join(s.export(t, "site/"+site.Name), "site.backup"))
	b, err := backup.Open(bytes.NewReader(file), int64(len(file)), roots[0])
	if err != nil {
		t.Fatal(err)
	}
	key, err := b.Unlock(s.root)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Snapshot(io.Discard, key); err != nil || b.OpenStack == nil {
		t.Errorf("snapshot: %v; dump: %+v", err, b.OpenStack)
	}
}
