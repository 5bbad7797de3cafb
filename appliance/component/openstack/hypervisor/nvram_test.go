package hypervisor

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/claimtest"
	"roost/appliance/component/openstack/openstacktest"
)

// fakePool is a hypervisor whose program rbd has images with data.
type fakePool struct {
	*fakeHypervisor
	images map[string][]byte // shared by the hosts
	fails  string            // commands
}

func (p *fakePool) Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error) {
	words := strings.Fields(strings.NewReplacer("--format json", "", "--no-progress", "", "cinder/", "").
		Replace(strings.Join(args[8:], " ")))
	if strings.Contains(p.fails, words[0]) {
		return nil, errors.New("timed out")
	}
	switch words[0] {
	case "ls":
		return json.Marshal(slices.Collect(maps.Keys(p.images)))
	case "export":
		if p.images[words[1]] == nil {
			return nil, exitStatus(syscall.ENOENT)
		}
		return p.images[words[1]], nil
	case "image-meta": // each key is an entry of images
		if words[1] == "remove" {
			delete(p.images, words[3])
			break
		}
		metadata := map[string]string{}
		for _, file := range openstack.FirmwareFiles() {
			if value := p.images[openstack.RestoredKey(file)]; value != nil {
				metadata[openstack.RestoredKey(file)] = base64.StdEncoding.EncodeToString(value)
			}
		}
		return json.Marshal(metadata)
	case "rm":
		delete(p.images, words[1])
	case "import", "rename":
		if p.images[words[2]] != nil {
			return nil, errors.New("file exists")
		}
		p.images[words[2]] = input
		if words[0] == "rename" {
			p.images[words[2]] = p.images[words[1]]
			delete(p.images, words[1])
		}
	default:
		return p.fakeHypervisor.Run(ctx, input, program, args...)
	}
	return nil, nil
}

type exitStatus int

func (s exitStatus) Error() string { return syscall.Errno(s).Error() }
func (s exitStatus) ExitCode() int { return int(s) }

func uefiXML() string {
	return strings.Replace(domainXML("web"), "<devices>",
		"<os><nvram template='VARS.fd'/></os><devices><tpm model='tpm-crb'/>", 1)
}

// nvramFiles has the files of that domain, each with a text that ends its content.
var nvramFiles = map[string]string{
	"var/lib/libvirt/qemu/nvram/web_VARS.fd": "\xff", "var/lib/libvirt/swtpm/web/tpm2/tpm2-00.permall": "\x00",
}

// uefiHost is a host with the UEFI VM "web".
type uefiHost struct {
	*Agent
	t    *testing.T
	pool *fakePool
}

func newUEFIHost(t *testing.T, name string, images map[string][]byte) uefiHost {
	f, h := newFakeHypervisor(t, claimtest.NewLedger("a"))
	pool := &fakePool{fakeHypervisor: f, images: images}
	h.Node = name
	h.Machine = pool
	return uefiHost{h, t, pool}
}

// set changes the local files, as QEMU and swtpm do.
func (h uefiHost) set(content string) {
	h.pool.Now = h.pool.Now.Add(time.Second)
	for file, end := range nvramFiles {
		openstacktest.WriteFile(h.t, h.Root, file, content+end)
		noError(h.t, os.Chtimes(filepath.Join(h.Root, file), h.pool.Now, h.pool.Now))
	}
}

// poll runs the watcher while the domain has a state.
func (h uefiHost) poll(state, job string) error {
	openstacktest.WriteFile(h.t, h.Root, guestsDir+"/web.xml",
		"<domstatus state='"+state+"'><job async='"+job+"'/>"+uefiXML()+"</domstatus>")
	return h.copyNVRAM(h.t.Context(), nil)
}

// call runs the hook through its socket.
func (h uefiHost) call(operation string) {
	listener, err := h.listenForHook()
	noError(h.t, err)
	var serving sync.WaitGroup
	ctx, cancel := context.WithCancel(h.t.Context())
	defer serving.Wait()
	defer cancel()
	serving.Go(func() { h.serveHook(ctx, listener) })
	noError(h.t, Hook(ctx, h.Root, operation, strings.NewReader(uefiXML())))
}

func (h uefiHost) startsWith(want, event string) {
	h.t.Helper()
	h.call("prepare")
	for file, end := range nvramFiles {
		if got, _ := os.ReadFile(filepath.Join(h.Root, file)); strings.TrimSuffix(string(got), end) != want {
			h.t.Errorf("%s: the VM starts on %s with %q in %s; want %q", event, h.Node, got, file, want)
		}
	}
}

func TestNVRAMFollowsTheVM(t *testing.T) {
	images := map[string][]byte{}
	a := newUEFIHost(t, "a", images)
	b := newUEFIHost(t, "b", images)
	a.startsWith("", "first start")
	a.set("1")
	noError(t, a.poll("running", "none"))
	a.set("2")
	a.startsWith("2", "power cut before the copy")
	b.startsWith("1", "evacuation")

	noError(t, b.poll("running", "none"))
	b.set("3")
	b.call("release")
	a.startsWith("3", "cold migration to a host with an outdated file")

	noError(t, a.poll("running", "none"))
	b.set("0")
	noError(t, errors.Join(a.poll("running", jobOutgoing), b.poll("paused", jobIncoming)))
	b.call("release")
	a.startsWith("3", "failed live migration")
	b.set("4")
	noError(t, b.poll("running", "none"))
	a.call("release")
	a.startsWith("4", "evacuation after a live migration")
	if len(images) != 2 || images["web_tpm"] == nil || images["web_nvram"] == nil {
		t.Errorf("Ceph has %v", slices.Collect(maps.Keys(images)))
	}

	b.set("5")
	b.pool.fails = "rename"
	if b.poll("running", "none") == nil {
		t.Error("a failed copy has no error")
	}
	a.startsWith("5", "failure before the rename")
	b.pool.fails = ""
	noError(t, b.poll("running", "none"))
	images["web_nvram.new"] = images["web_nvram"][:20]
	a.set("0")
	a.startsWith("5", "partial copy")
}

func TestRestoredNVRAM(t *testing.T) {
	for _, cloud := range []*api.Cloud{nil, {Ceph: true}} {
		images := map[string][]byte{}
		h := newUEFIHost(t, "a", images)
		h.pool.Placement.Cloud = cloud
		d, _ := parseDefinition(uefiXML())
		h.set("saved")
		saved, err := h.packNVRAM(d, nil)
		h.set("later")
		noError(t, errors.Join(err, h.poll("running", "none")))
		h.call("release")
		for file, content := range saved {
			images[openstack.RestoredKey(file)] = content
		}
		h.startsWith("saved", "restore")
		if cloud != nil {
			newUEFIHost(t, "b", images).startsWith("saved", "restore, and a start that has failed")
		}
		noError(t, h.poll("running", "none"))
		h.set("changed")
		h.startsWith("changed", "second start after a restore")
	}
}

// TestNVRAMOfStoppedVM moves a VM that has not run since its host became one of several.
func TestNVRAMOfStoppedVM(t *testing.T) {
	images := map[string][]byte{}
	for _, name := range []string{"last", "earlier"} {
		h := newUEFIHost(t, name, images)
		h.set(name)
		openstacktest.WriteFile(t, h.Root, definitionsDir+"/web.xml", uefiXML())
		noError(t, h.copyNVRAM(t.Context(), nil))
		newUEFIHost(t, "next", images).startsWith("last", "cold migration")
	}
}

// TestUnreadableUEFIVariables refuses to start a VM with empty ones, which would replace the copy.
func TestUnreadableUEFIVariables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newUEFIHost(t, "a", map[string][]byte{"web_nvram": {1}})
		h.pool.fails = "export"
		if _, err := h.hook(t.Context(), "prepare", uefiXML()); err == nil {
			t.Error("a UEFI VM starts")
		}
		h.pool.fails = "ls export"
		if _, err := h.hook(t.Context(), "prepare", domainXML("web")); err != nil {
			t.Errorf("a BIOS VM does not start: %v", err)
		}
	})
}

func TestCopyWithoutHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newUEFIHost(t, "a", map[string][]byte{"web_nvram" + nextSuffix: nil})
		if files, err := h.hook(t.Context(), "prepare", uefiXML()); err != nil || len(files) != 0 {
			t.Errorf("after an interrupted first copy, the VM gets %v: %v", files, err)
		}
	})
}
