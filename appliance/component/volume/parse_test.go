package volume

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
)

const mountTable = `36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue
40 25 252:16 / /var/lib/kubelet/plugins/a\040b/globalmount rw,relatime shared:9 unbindable - ext4 /dev/rbd0 rw
41 25 0:5 /rbd1 /var/lib/kubelet/pods/x rw,nosuid shared:2 - devtmpfs udev rw
`

func TestMountsMatchTheirDevices(t *testing.T) {
	infos, err := mountinfo.GetMountsFromReader(strings.NewReader(mountTable), nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []mount
	for _, info := range infos {
		got = append(got, newMount(info))
	}
	want := []mount{
		{unix.Mkdev(98, 0), "/mnt1", "/mnt2", "ext3", "/dev/root", false},
		{unix.Mkdev(252, 16), "/", "/var/lib/kubelet/plugins/a b/globalmount", "ext4", "/dev/rbd0", false},
		{unix.Mkdev(0, 5), "/rbd1", "/var/lib/kubelet/pods/x", "devtmpfs", "udev", false},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
	if !got[1].isOfDevice("/dev/rbd0", unix.Mkdev(252, 16)) || !got[2].isOfDevice("/dev/rbd1", unix.Mkdev(252, 32)) ||
		got[2].isOfDevice("/dev/rbd0", unix.Mkdev(252, 16)) {
		t.Error("a mount shows the wrong device")
	}
}

func TestParseDevices(t *testing.T) {
	got, err := parseDevices([]byte(`[{"id":"0","pool":"kubernetes","namespace":"","name":"pvc-1","snap":"-","device":"/dev/rbd0"},
		{"id":"1","pool":"kubernetes","namespace":"","name":"pvc-1","snap":"s","device":"/dev/rbd1"},
		{"id":"2","pool":"kubernetes","namespace":"other","name":"pvc-1","snap":"-","device":"/dev/rbd2"}]`))
	if err != nil || !slices.Equal(got, []mapped{{image{"kubernetes", "pvc-1"}, "/dev/rbd0"}}) {
		t.Errorf("got %+v: %v", got, err)
	}
}

// FuzzAnswers reads what rbd might print.
func FuzzAnswers(f *testing.F) {
	f.Add([]byte(`{"name":"pvc-1","id":"10","size":1073741824,"objects":256}`))
	f.Add([]byte(`{"roost.filesystem":"ext4"}`))
	f.Add([]byte(`[{"id":"0","pool":"k","namespace":"","name":"n","snap":"-","device":"/dev/rbd0"}]`))
	f.Add([]byte(`{"bytes_quota":16777216,"path":"/volumes/kubernetes/pvc-1/38cdd059"}`))
	f.Add([]byte(`{"bytes_quota":"infinite","path":"/volumes/kubernetes/pvc-1/38cdd059"}`))
	f.Add([]byte(`[{"id":"auto 1844","locker":"client.4151","address":"10.77.0.2:0/2871"}]`))
	f.Add([]byte(`{"watchers":[{"address":"10.77.0.2:0/2871","client":4151,"cookie":1844}]}`))
	f.Add([]byte("\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if info, err := parseInfo(b); err == nil && (info.Size <= 0 || info.ID == "") {
			t.Errorf("image %+v", info)
		}
		if h, err := parseHolder(b); err == nil && h != nil && !strings.HasPrefix(h.Locker, "client.") {
			t.Errorf("holder %+v", h)
		}
		if _, err := parseWatchers(b); err == nil && !bytes.Contains(b, []byte("[")) {
			t.Errorf("%q has no list of watchers", b)
		}
		if list, err := parseDevices(b); err == nil {
			for _, m := range list {
				if !strings.HasPrefix(m.device, "/dev/") {
					t.Errorf("device %q", m.device)
				}
			}
		}
		if v, err := parseSubvolume(b); err == nil && (v.size < 0 || !strings.HasPrefix(v.path, sharedRoot)) {
			t.Errorf("shared volume %+v", v)
		}
		if meta, err := parseMeta(b); err == nil && len(meta) > 0 && !bytes.Contains(b, []byte(":")) {
			t.Errorf("metadata %q", meta)
		}
	})
}

func FuzzRegistered(f *testing.F) {
	f.Add([]byte{0x08, 1})
	f.Add([]byte("\x08\x00\x12\x03why"))
	f.Add([]byte("\x1a\x03new"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := &registrationStatus{}
		if r.unmarshal(b) == nil && len(r.reason) > len(b) {
			t.Errorf("%q gives %q", b, r.reason)
		}
	})
}

// bytesOf sends and takes messages as they are on the wire.
type bytesOf struct{}

func (bytesOf) Name() string { return "proto" }

func (bytesOf) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(*v.(*[]byte))}, nil
}
func (bytesOf) Unmarshal(b mem.BufferSlice, v any) error {
	*v.(*[]byte) = b.Materialize()
	return nil
}

// TestRegistration is the kubelet, on the wire: it asks a socket what it is and tells how that went.
func TestRegistration(t *testing.T) {
	dir := t.TempDir()
	var log bytes.Buffer
	d := &Driver{Node: "one", Cluster: &Cluster{}, Log: slog.New(slog.NewTextHandler(&log, nil))}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	socket := filepath.Join(dir, "plugins", Name, "csi.sock")
	l, err := net.Listen("unix", filepath.Join(dir, Name+"-reg.sock")) // as a crash leaves it
	if err != nil {
		t.Fatal(err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false)
	l.Close()
	go func() { ended <- d.Serve(ctx, socket, dir) }()
	client, err := grpc.NewClient("unix:"+filepath.Join(dir, Name+"-reg.sock"),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(bytesOf{}), grpc.WaitForReady(true)))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var in, out []byte
	if err := client.Invoke(ctx, "/pluginregistration.Registration/GetInfo", &in, &out); err != nil {
		t.Fatal(err)
	}
	want := "\x0a\x09CSIPlugin" + "\x12\x0frbd.roost.local" + "\x1a" + string(rune(len(socket))) +
		socket + "\x22\x051.0.0"
	if string(out) != want {
		t.Errorf("got %q, want %q", out, want)
	}
	for _, in := range [][]byte{{0x08, 1}, []byte("\x12\x03why")} {
		if err := client.Invoke(ctx, "/pluginregistration.Registration/NotifyRegistrationStatus", &in,
			&out); err != nil || len(out) > 0 {
			t.Errorf("got %q: %v", out, err)
		}
	}
	client.Close()
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if !strings.Contains(log.String(), "registered with the kubelet") || !strings.Contains(log.String(), "error=why") {
		t.Errorf("the log says %s", log.String())
	}
}

// TestFsck accepts only a file system that e2fsck left without errors.
func TestFsck(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":/usr/bin:/bin")
	for end, good := range map[string]bool{"exit 0": true, "exit 1": true, "exit 4": false, "exit 8": false,
		"kill -KILL $$": false} {
		if err := os.WriteFile(filepath.Join(dir, "e2fsck"), []byte("#!/bin/sh\n"+end+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := fsck("/dev/none", "ext4"); (err == nil) != good {
			t.Errorf("%s: %v", end, err)
		}
	}
}
