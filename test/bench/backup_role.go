package main

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/spec"
)

const chunkSize, scatteredWrites = 4 << 20, 1000

// backingUp is the role that runs Ceph, backupd and restic in the working directory, and prints [backupFigures].
type backingUp struct {
	Chunks, LargeChunks int64 // chunks of the two disks

	config worker.Config
}

// benchDisk is an image whose chunks all differ.
type benchDisk struct {
	pool   string
	chunks int64
	filled int // bytes of each chunk that are not zeros
}

func (d benchDisk) image() string { return d.pool + "/disk" }

func (b *backingUp) run(ctx context.Context, stdout io.Writer) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	b.config = worker.Config{
		Password: rand.Text(), Site: "bench", Create: true,
		Ceph: &rbd.Access{User: "client.admin", Config: cephConfigFile, Keyring: cephKeyring},
	}
	b.config.Root, err = key.PublicKey.Bytes()
	if err := cmp.Or(err, os.Setenv("RESTIC_PASSWORD", rand.Text()), runCeph(ctx)); err != nil {
		return err
	}
	var f backupFigures
	if err := b.measure(ctx, benchDisk{"rbd", b.Chunks, chunkSize}, &f.Ours, &f.Peer); err != nil {
		return err
	}
	if b.LargeChunks > 0 {
		if err := b.measure(ctx, benchDisk{"large", b.LargeChunks, 256 << 10}, &f.Large, nil); err != nil {
			return err
		}
	}
	return json.NewEncoder(stdout).Encode(f)
}

// measure backs a disk up three times, and restores it. Each side starts its programs and opens its repository within
// its time. The creation of the repositories and the snapshots is not timed. peer may be nil.
func (b *backingUp) measure(ctx context.Context, d benchDisk, own, peer *transfers) (err error) {
	dir, err := filepath.Abs("target-" + d.pool)
	if err != nil {
		return err
	}
	b.config.Target = &spec.BackupTarget{Directory: dir}
	restic := func(script string) transfer {
		t, err := measureTransfer("restic", func(*transfer) error { return shell(ctx, script) })
		if err != nil {
			t.Failure = err.Error()
		}
		return t
	}
	if peer != nil {
		restic("restic -r restic init") // the next calls fail if this does
	}
	if _, err := b.call(ctx, worker.Request{List: true}); err != nil {
		return err
	}
	if err := shell(ctx, fmt.Sprintf("rbd create --size %dM %s", d.chunks*chunkSize>>20, d.image())); err != nil {
		return err
	}
	snapshot := ""
	for i, result := range []*transfer{&own.First, &own.Second, &own.Scattered} {
		snapshot = fmt.Sprint(rbd.SnapshotPrefix, i)
		if result == &own.Scattered {
			err = b.scatter(ctx, d, snapshot)
		} else {
			err = b.write(ctx, d, []int64{d.chunks, max(d.chunks/100, 1)}[i], snapshot)
		}
		if err != nil {
			return err
		}
		*result, err = b.call(ctx, worker.Request{Save: &worker.Item{
			Kind: spec.DataRBD, ID: d.image(),
			Disks: []worker.Disk{{Name: "disk", Image: d.image(), Snapshot: snapshot}},
		}})
		if err != nil {
			return err
		}
		if peer != nil {
			*[]*transfer{&peer.First, &peer.Second, &peer.Scattered}[i] = restic(
				"rbd export --no-progress " + d.image() + "@" + snapshot + " - | restic -r restic backup --stdin")
		}
	}
	restored := d.pool + "/restored"
	own.Restore, err = b.call(ctx, worker.Request{Restore: &worker.Restoration{
		Images: []worker.Image{{Disk: "disk", Name: restored}},
	}})
	if err != nil {
		return err
	}
	if peer != nil {
		peer.Restore = restic("restic -r restic dump latest /stdin | rbd import --no-progress - " + d.pool + "/peer")
	}
	return shell(ctx, fmt.Sprintf("cmp <(rbd export --no-progress %s -) <(rbd export --no-progress %s -)",
		d.image(), restored))
}

// write gives a number of evenly spaced chunks new content, and takes a snapshot. Every other one is compressible.
func (b *backingUp) write(ctx context.Context, d benchDisk, chunks int64, snapshot string) error {
	cluster, err := rbd.Connect(ctx, *b.config.Ceph)
	if err != nil {
		return err
	}
	defer cluster.Close()
	var seed [32]byte
	copy(seed[:], snapshot)
	random := mathrand.NewChaCha8(seed)
	data := make([]byte, d.filled)
	const wordSize = 16
	words := make([]byte, 256*wordSize)
	random.Read(words)
	image := rbd.Writer{Cluster: cluster, Image: d.image()}
	for i := range chunks {
		random.Read(data)
		if i%2 == 1 {
			for j := 0; j < len(data); j += wordSize {
				copy(data[j:], words[int(data[j])*wordSize:][:wordSize])
			}
		}
		if _, err := image.WriteAt(data, i*d.chunks/chunks*chunkSize); err != nil {
			return err
		}
	}
	return cmp.Or(image.Close(), cluster.CreateSnapshot(d.image(), snapshot))
}

// scatter overwrites blocks of 4 KiB at random, as a database does, and takes a snapshot.
func (b *backingUp) scatter(ctx context.Context, d benchDisk, snapshot string) error {
	cluster, err := rbd.Connect(ctx, *b.config.Ceph)
	if err != nil {
		return err
	}
	defer cluster.Close()
	source := mathrand.NewChaCha8([32]byte{})
	random := mathrand.New(source)
	block := make([]byte, 4<<10)
	image := rbd.Writer{Cluster: cluster, Image: d.image()}
	for range scatteredWrites {
		source.Read(block)
		offset := random.Int64N(d.chunks)*chunkSize + int64(random.IntN(d.filled/len(block))*len(block))
		if _, err := image.WriteAt(block, offset); err != nil {
			return err
		}
	}
	return cmp.Or(image.Close(), cluster.CreateSnapshot(d.image(), snapshot))
}

// call sends a request to a new backupd, after a listing, as a job does. A restore is of the newest backup.
func (b *backingUp) call(ctx context.Context, request worker.Request) (transfer, error) {
	return measureTransfer(b.config.Target.Directory, func(t *transfer) error {
		w, err := worker.Start(ctx, "./backupd", b.config)
		if err != nil {
			return err
		}
		defer w.Close()
		listed, err := w.Call(worker.Request{List: true})
		if err != nil {
			return err
		}
		if request.Restore != nil {
			request.Restore.Backup = listed.Backups.Items[0].ID
		}
		_, err = w.Call(request)
		t.Memory = peakMemory("backupd") + peakMemory("python3")
		return err
	})
}

func measureTransfer(repository string, work func(*transfer) error) (t transfer, err error) {
	stored := sizeOfTree(repository)
	traffic := loopbackBytes()
	cpu := childrenCPU()
	begun := time.Now()
	err = work(&t)
	t.Took = time.Since(begun)
	t.CPU = childrenCPU() - cpu
	t.Traffic = loopbackBytes() - traffic
	t.Stored = sizeOfTree(repository) - stored
	return t, err
}

// childrenCPU returns the CPU time of the child processes that have ended.
func childrenCPU() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// peakMemory returns the sum of the peak resident bytes of a program's processes in the PID namespace.
func peakMemory(program string) (sum int64) {
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range processes {
		if path, _ := os.Readlink(dir + "/exe"); strings.HasPrefix(filepath.Base(path), program) {
			sum += field(dir+"/status", "VmHWM") << 10
		}
	}
	return sum
}

// sizeOfTree returns the bytes of the files below a directory, which may be missing.
func sizeOfTree(dir string) (sum int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
