package hypervisor

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/linux/sparse"
)

const localVM, localID = "00000000-0000-0000-0000-000000000001", localVM + "/instance-1"

// newLocalDisks returns a host with a stopped VM, whose root disk has data of its image and of its own.
func newLocalDisks(t *testing.T) (LocalDisks, string) {
	if _, err := exec.LookPath("qemu-nbd"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs qemu-utils, and root to change owners")
	}
	h := &Agent{Part: deployment.Part{Root: t.TempDir(), Machine: &openstacktest.QEMUMachine{}}}
	dir := filepath.Join(h.Root, instancesDir, localVM)
	openstacktest.Shell(t, h.Root, `mkdir -p `+dir+" "+nvramDir+`; printf variables >`+nvramFile("instance-1")+`; cd `+dir+`
		printf image >../base; truncate -s 1M ../base
		qemu-img create -f qcow2 -F raw -b $PWD/../base disk 1G; qemu-io -c 'write -P 7 900M 3k' disk
		qemu-img create -f qcow2 disk.eph0 8M; qemu-io -c 'write -P 8 0 5M' disk.eph0; touch disk.config`)
	return LocalDisks{h}, dir
}

func TestLocalDisksAreRestoredOnBlankHost(t *testing.T) {
	from, dir := newLocalDisks(t)
	var stream bytes.Buffer
	if err := from.Read(t.Context(), localID, &sparse.Writer{To: &stream}); err != nil || stream.Len() > 7<<20 {
		t.Fatalf("the stream has %d bytes: %v", stream.Len(), err)
	}
	to := LocalDisks{&Agent{Part: deployment.Part{Root: t.TempDir(), Machine: &openstacktest.QEMUMachine{}}}}
	err := to.Write(t.Context(), localID, 0, bytes.NewReader(stream.Bytes()[:stream.Len()-1]))
	if _, missing := to.Size(t.Context(), localID); !errors.Is(err, sparse.ErrInterrupted) || !os.IsNotExist(missing) {
		t.Fatalf("a truncated stream: got %v, and then %v", err, missing)
	}
	if err := to.Write(t.Context(), localID, 2<<30, &stream); err != nil {
		t.Fatal(err)
	}
	openstacktest.Shell(t, to.Agent.Root, `grep variables `+nvramFile("instance-1")+`; cd .`+instancesDir+"/"+localVM+`
		[ "$(echo $(ls -A))" = "disk disk.eph0" ]; qemu-img info disk | grep '2 GiB'
		for d in *; do qemu-img check $d; qemu-img compare $d `+dir+`/$d; done`)
}

func TestVolumesBecomeEphemeralDisks(t *testing.T) {
	var files []string
	for _, name := range []string{"sda", "sdb", "../vdb", "eph0", "swap"} {
		files = append(files, nextDiskFile(files, name))
	}
	if got, want := strings.Join(files, " "), "disk disk.eph0 disk.eph1 disk.eph2 disk.swap"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestScratchDisksAreReplaced(t *testing.T) {
	l, dir := newLocalDisks(t)
	s := nova.Server{ID: localVM, Image: ""}
	s.Flavor.Swap = 8
	s.Flavor.Ephemeral = 1
	if err := l.Agent.replaceScratchDisks(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	openstacktest.Shell(t, dir, `qemu-io -c 'read -P 8 0 5M' disk.eph0
		qemu-img convert -f qcow2 disk.swap raw; grep -q SWAPSPACE2 raw; [ $(stat -c %s raw) = 8388608 ]`)
}

// hookedWriter calls a function at each write.
type hookedWriter func()

func (h hookedWriter) Write(p []byte) (int, error) { h(); return len(p), nil }

// TestStoppedVMStartsDuringBackup takes QEMU's lock on the disk, as the VM would.
func TestStoppedVMStartsDuringBackup(t *testing.T) {
	l, dir := newLocalDisks(t)
	if err := os.Chtimes(filepath.Join(dir, "disk"), time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	start := hookedWriter(sync.OnceFunc(func() { openstacktest.Shell(t, dir, "qemu-io -c 'write 0 1k' disk") }))
	if err := l.Read(t.Context(), localID, &sparse.Writer{To: start}); !errors.Is(err, sparse.ErrStarted) {
		t.Errorf("got %v", err)
	}
}

type hookedReader func()

func (h hookedReader) Read([]byte) (int, error) { h(); return 0, io.EOF }

func TestVMStartsDuringRestore(t *testing.T) {
	l, dir := newLocalDisks(t)
	var stream, packed bytes.Buffer
	gzip.NewWriter(&packed).Close()
	w := &sparse.Writer{To: &stream}
	w.Disk("sda", 1<<20)
	w.End(sparse.Trailer{Files: map[string][]byte{"nvram.gz": packed.Bytes()}})
	start := hookedReader(func() {
		openstacktest.Shell(t, l.Agent.Root, "mkdir -p "+startingDir+"; printf "+localVM+" >"+startingDir+"/instance-1")
	})
	if err := l.Write(t.Context(), localID, 0, io.MultiReader(start, &stream)); err == nil ||
		!strings.Contains(err.Error(), "it is running") {
		t.Errorf("got %v", err)
	}
	openstacktest.Shell(t, l.Agent.Root,
		"grep variables "+nvramFile("instance-1")+"; qemu-img info "+dir+"/disk | grep backing")
}
