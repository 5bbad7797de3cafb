package main

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob/s3"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/snapshotfs"

	"roost/appliance/backup/repository"
	"roost/appliance/spec"
)

// The tasks of [using].
const (
	saveTree, saveItems, addHistory = "save a tree", "save items", "add a history"
	prune, verify, restore, list    = "prune", "verify", "restore", "list"
)

// using is the role that does one task in a repository, as backupd does it, and prints its [cost].
type using struct {
	Prefix, Task string
	Root         []byte
	Count        int // files, items, days or backups

	repository *repository.Repository
	backups    []*repository.Backup
}

func (u *using) run(ctx context.Context, stdout io.Writer) error {
	go repository.LimitMemory(ctx)
	root, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), u.Root)
	if err != nil {
		return err
	}
	secret := os.Getenv("AWS_SECRET_ACCESS_KEY")
	u.repository, err = repository.Open(ctx, repository.Config{
		Target: &spec.BackupTarget{S3: &spec.S3Bucket{
			Endpoint: "http://" + linkAddress, Bucket: bucketName, Prefix: u.Prefix,
			AccessKey: accessKey, Password: secret,
		}},
		Password: secret, Site: "bench", Root: root, Create: true, ReadOnly: u.Task == list || u.Task == restore,
	})
	if err != nil {
		return err
	}
	defer u.repository.Close(ctx)
	u.backups, err = u.repository.List(ctx, "")
	if err != nil {
		return err
	}
	c := cost{Opening: ownCPU()}
	if err := u.work(ctx, secret); err != nil {
		return err
	}
	c.CPU = ownCPU() - c.Opening
	c.Memory = field("/proc/self/status", "VmHWM") << 10
	return json.NewEncoder(stdout).Encode(c)
}

func ownCPU() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func (u *using) work(ctx context.Context, secret string) error {
	switch u.Task {
	case saveTree:
		return u.saveTree(ctx)
	case saveItems:
		return u.saveItems(ctx)
	case addHistory:
		return u.addHistory(ctx, secret)
	case prune:
		return u.repository.Prune(ctx, repository.Retention{Daily: 365})
	case verify:
		return u.repository.Verify(ctx, u.backups[0])
	case restore:
		return u.restore(ctx)
	}
	if len(u.backups) != u.Count {
		return fmt.Errorf("it has %d of %d backups", len(u.backups), u.Count)
	}
	return nil
}

const fileSize, filesPerDirectory, itemSize = 1 << 10, 1000, 300

func pathOfFile(i int) string { return fmt.Sprintf("%05d/%08d", i/filesPerDirectory, i) }

func dataOfFile(i int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(i))
	data := make([]byte, fileSize)
	mathrand.NewChaCha8(seed).Read(data)
	return data
}

func (u *using) saveTree(ctx context.Context) error {
	current := 0
	tree := &repository.Tree{
		Entries: func(yield func(*repository.Entry, error) bool) {
			for ; current < u.Count; current++ {
				e := &repository.Entry{Path: repository.Bytes(pathOfFile(current)), Size: fileSize, Version: "1"}
				if !yield(e, nil) {
					return
				}
			}
		},
		Open: func(*repository.Entry) (io.Reader, error) { return bytes.NewReader(dataOfFile(current)), nil },
	}
	_, err := u.repository.Save(ctx, &repository.Item{Name: "bucket/files", Time: time.Now(), Tree: tree})
	return err
}

func (u *using) restore(ctx context.Context) error {
	count := 0
	err := u.repository.ReadTree(ctx, u.backups[0], func(_ *repository.Entry, content io.Reader) error {
		data, err := io.ReadAll(content)
		if err == nil && bytes.Equal(data, dataOfFile(count)) {
			count++
		}
		return err
	})
	if err == nil && count != u.Count {
		return fmt.Errorf("only %d of %d files are equal", count, u.Count)
	}
	return err
}

func newItemData() []byte {
	data := make([]byte, itemSize)
	rand.Read(data)
	return data
}

func (u *using) saveItems(ctx context.Context) error {
	for i := range u.Count {
		data := io.NewSectionReader(bytes.NewReader(newItemData()), 0, itemSize)
		_, err := u.repository.Save(ctx, &repository.Item{
			Name: fmt.Sprintf("claim/%036d", i), Time: time.Now(),
			Labels: map[string]string{"name": fmt.Sprint("shop/", i)},
			Files:  map[string]*io.SectionReader{"data": data},
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// addHistory gives each backup a predecessor on each of some days, with data of its own. It writes them with kopia's
// library in one session, because as many single backups would take hours.
func (u *using) addHistory(ctx context.Context, secret string) error {
	storage, err := s3.New(ctx, &s3.Options{
		Endpoint: gatewayAddress, DoNotUseTLS: true, BucketName: bucketName, Prefix: u.Prefix + "/",
		Region: "us-east-1", AccessKeyID: accessKey, SecretAccessKey: secret,
	}, false)
	if err != nil {
		return err
	}
	config := filepath.Join(os.TempDir(), "kopia.config") // with a relative path, kopia crashes
	if err := repo.Connect(ctx, config, storage, secret, nil); err != nil {
		return err
	}
	opened, err := repo.Open(ctx, config, secret, &repo.Options{DisableRepositoryLog: true})
	if err != nil {
		return err
	}
	defer opened.Close(ctx)
	return repo.WriteSession(ctx, opened, repo.WriteSessionOptions{},
		func(ctx context.Context, w repo.RepositoryWriter) error {
			for _, b := range u.backups {
				m, err := snapshot.LoadSnapshot(ctx, opened, manifest.ID(b.ID))
				for day := 0; day < u.Count && err == nil; day++ {
					err = addPredecessor(ctx, w, m, b)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
}

// addPredecessor moves a backup and its manifest back by a day, and saves that with new data.
func addPredecessor(ctx context.Context, w repo.RepositoryWriter, m *snapshot.Manifest, b *repository.Backup) error {
	file := w.NewObjectWriter(ctx, object.WriterOptions{})
	defer file.Close()
	if _, err := file.Write(newItemData()); err != nil {
		return err
	}
	id, err := file.Result()
	if err != nil {
		return err
	}
	var root snapshotfs.DirManifestBuilder
	root.AddEntry(&snapshot.DirEntry{Name: "data", Type: snapshot.EntryTypeFile, FileSize: itemSize, ObjectID: id})
	m.RootEntry.ObjectID, err = snapshotfs.WriteDirManifest(ctx, w, "backup", root.Build(m.StartTime, ""), "")
	if err != nil {
		return err
	}
	b.Sequence--
	description, _ := json.Marshal(b) // these types always encode
	m.Description = string(description)
	m.StartTime = m.StartTime.Add(-24 * time.Hour)
	_, err = snapshot.SaveSnapshot(ctx, w, m)
	return err
}
