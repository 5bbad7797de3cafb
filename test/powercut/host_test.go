package powercut_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/images"
	"roost/images/disk"
	"roost/images/disk/esp"
	"roost/images/durable"
	"roost/images/durable/durabletest"
	"roost/images/imagestest"
	"roost/images/uki"
	"roost/images/uki/authenticode"
	"roost/test/powercut"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/loader"
	"roost/updater/slot"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var signingKey = sync.OnceValue(func() *rsa.PrivateKey { return must(rsa.GenerateKey(rand.Reader, 2048)) })

// signed signs a program under the certificate with the given number.
func signed(program []byte, signer int64) []byte {
	key := signingKey()
	template := &x509.Certificate{SerialNumber: big.NewInt(signer)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return must(authenticode.Sign(program, key, must(x509.ParseCertificate(der))))
}

// tinyLoader returns an unsigned stand-in for systemd-boot.
func tinyLoader(version string) []byte {
	return pe(9, program{sections: [][2]string{{".sdmagic", "#### LoaderInfo: systemd-boot " + version + " ####"}}})
}

// tinyShim returns a signed loader with a stand-in for a shim that has an SBAT generation, and sets a level.
func tinyShim(generation int, level string) []byte {
	shim := pe(8, program{sections: [][2]string{
		{".sbat", fmt.Sprintf("sbat,1\nshim,%d\n", generation)},
		{"/4", "\x00\x00\x00\x00\x08\x00\x00\x00\x08\x00\x00\x00sbat,1,2027\n" + level + "\n\x00"},
	}})
	binary.LittleEndian.PutUint32(shim[0x8c:], uint32(len(shim))) // the table of long section names
	shim = append(shim, "\x0f\x00\x00\x00.sbatlevel\x00"...)
	return signed(must(uki.AttachShim(tinyLoader("257"), uki.Shim{
		Program: shim, MokManager: pe(generation, program{}), Certificate: []byte("certificate"),
	})), 1)
}

func kernel(version string) []byte {
	if r, ok := rotation()[version]; ok {
		return r.kernel
	}
	return unsignedKernel(version)
}

func unsignedKernel(version string) []byte {
	return pe(0, program{version: version, sections: [][2]string{{".linux", "x"}, {".sbat", "roost,1\n"}}})
}

func release(version string) images.Release {
	r := imagestest.Release("edge", images.Version(version))
	r.UKI = part(kernel(version))
	r.Declaration = &images.Declaration{Loader: r.Loader.Digest}
	r.Addons = images.Addons{{Name: "nosmt", File: []byte("nosmt")}}
	r.Gates = nil
	r.Signers = rotation()[version].signers
	r.KeyUpdates = rotation()[version].updates
	return *r
}

const hostSize = 2*esp.MinSize + 2*mib

// extents returns the primary and the rescue partition.
func extents() (list [2]loader.Extent) {
	for i, name := range []string{disk.ESPA, disk.ESPB} {
		list[i] = loader.Extent{Sector: 512, Partition: disk.Partition{
			Number: i + 1, Name: name, Type: disk.Types("amd64")[name], UUID: disk.GUID{0xab, byte(i), 3},
			Offset: mib + int64(i)*esp.MinSize, Size: esp.MinSize,
		}}
	}
	return list
}

// loaderHost runs the real updater on two recorded EFI system partitions. Its root slots are only names.
type loaderHost struct {
	*updater.Updater
	*powercut.Recorder
	firmware
	t       *testing.T
	vars    string // directory of the EFI variables
	journal *durable.Dir
	want    []byte // loader of the running release
	roots   [2]string

	up      booted
	bootID  string
	changes int   // calls of BeforeFirmwareChange
	refusal error // its result
	history []memory
}

// memory is what a host stores outside its EFI system partitions, from an entry of the log on.
type memory struct {
	entry int
	nvram nvram
	trial string // content of loader.json
}

// newLoaderHost returns a host as the installer leaves it, with release 1, an add-on, and a blank rescue partition.
func newLoaderHost(t *testing.T, installed, want []byte) *loaderHost {
	h := blankHost(t, bytes.NewReader(nil), installed, want)
	x := extents()
	table := disk.Table{Disk: disk.GUID{9}, SectorSize: 512,
		Partitions: []disk.Partition{x[0].Partition, x[1].Partition}}
	files := append(esp.Files("amd64", installed, "edge_1.efi", bytes.NewReader(kernel("1"))),
		esp.File{Path: "EFI/Linux/edge_1.efi.extra.d/nosmt.addon.efi", Content: strings.NewReader("nosmt")})
	h.check(table.Write(h.Recorder, hostSize), h.partition(0).Format(files),
		boot.Variables{Dir: h.vars}.SetFirst(boot.BootOptions("amd64", x[0].Option())))
	return h
}

func blankHost(t *testing.T, base io.ReaderAt, installed, want []byte) *loaderHost {
	r := release("1")
	h := &loaderHost{
		t: t, Recorder: powercut.NewRecorder(base, hostSize), vars: t.TempDir(), want: want,
		journal: must(durabletest.New().Dir("state")), roots: [2]string{r.RootHash},
		firmware: firmware{loaders: []*loader.Loader{loader.New("amd64", installed), loader.New("amd64", want)}},
	}
	h.check(slot.Records{Dir: h.journal}.Put(slot.Installed{Manifest: r.UKI.Digest, Name: "edge", Version: "1",
		RootHash: r.RootHash, UKI: r.UKI, File: "edge_1"}, nil))
	return h
}

func (h *loaderHost) check(errs ...error) {
	h.t.Helper()
	if err := errors.Join(errs...); err != nil {
		h.t.Fatal(err)
	}
}

// restart boots the host and starts its updater.
func (h *loaderHost) restart() {
	h.t.Helper()
	h.remember()
	var err error
	h.up, err = h.powerOn(h.Recorder, readNVRAM(h.vars))
	h.check(err)
	if !h.ignoresNext {
		h.check(os.RemoveAll(filepath.Join(h.vars, "BootNext"+globalVendor)))
	}
	h.remember()
	x := extents()
	name := h.up.name
	if name.Counted && !h.ignoresCounters {
		h.check(must(h.partition(h.up.partition).open()).Count(name.String(), name.Tried().String()))
	} else {
		name.Counted = false
	}
	vars := nvram{"StubFeatures" + loaderVendor: "\x00\x04\x00\x00\x00\x00\x00\x00"}
	for variable, text := range map[string]string{
		"LoaderInfo": uki.LoaderInfo(h.up.loader.Program), "LoaderEntrySelected": name.Base + ".efi",
		"LoaderDevicePartUUID": strings.ToUpper(x[h.up.first].UUID.String()),
		"StubDevicePartUUID":   strings.ToUpper(x[h.up.partition].UUID.String()),
		"StubImageIdentifier":  `\EFI\Linux\` + name.Tried().String(),
		"LoaderBootCountPath":  map[bool]string{true: `\EFI\Linux\` + name.Tried().String()}[name.Counted],
	} {
		vars[variable+loaderVendor] = wide(text)
	}
	vars.write(h.t, h.vars)
	h.bootID = rand.Text()
	h.Updater = &updater.Updater{
		Journal: h.journal, Boot: h.partition(0), Rescue: h.partition(1), Host: h, Fetcher: h, Gates: h,
		Slots: roots{&h.roots}, Log: slog.New(slog.DiscardHandler), Now: time.Now, Pause: 1,
		Loaders: &updater.Loaders{Primary: h.partition(0), Rescue: h.partition(1),
			Firmware: boot.Variables{Dir: h.vars}, Program: func() ([]byte, error) { return h.want, nil }},
		BeforeFirmwareChange: func(context.Context, string) error {
			h.changes++
			if !h.LoaderPending() || readNVRAM(h.vars)["BootNext"+globalVendor] != "" {
				h.t.Error("BeforeFirmwareChange is called while no loader is pending, or after BootNext was set")
			}
			return h.refusal
		},
	}
	h.check(h.Start(h.t.Context()))
}

func (h *loaderHost) reconcile() updater.LoaderStatus {
	h.t.Helper()
	status, err := h.ReconcileLoader(h.t.Context())
	h.check(err)
	return status
}

// try restarts the host if it has a loader to try, as its agent does.
func (h *loaderHost) try() updater.LoaderStatus {
	h.t.Helper()
	if h.reconcile().Pending && must(h.ArmLoader(h.t.Context(), false)) {
		h.restart()
	}
	return h.reconcile()
}

// advance runs the updater until it is idle or wants a restart.
func (h *loaderHost) advance() {
	for must(h.Advance(h.t.Context())) {
	}
}

// remember adds to the history, if that is being recorded.
func (h *loaderHost) remember() {
	if h.history != nil {
		trial, _ := h.journal.Read("loader.json") // it may not exist yet
		h.history = append(h.history, memory{len(h.Recorder.Log.Entries), readNVRAM(h.vars), string(trial)})
	}
}

func (h *loaderHost) Sync() error {
	h.remember()
	return h.Recorder.Sync()
}

func (h *loaderHost) Facts(context.Context) (updater.Facts, error) {
	started, err := boot.Variables{Dir: h.vars}.Started()
	return updater.Facts{
		Boot: h.bootID, Architecture: "amd64", RootHash: release(h.up.version).RootHash, Started: started,
	}, err
}

func (h *loaderHost) Open(_ context.Context, version string) (*updater.Source, error) {
	return &updater.Source{Manifest: release(version).UKI.Digest, Release: release(version),
		Open: func(context.Context, images.Kind) (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(kernel(version))), nil
		}}, nil
}

func (*loaderHost) Evidence(context.Context, string) (updater.BootLogs, error) {
	return updater.BootLogs{}, nil
}
func (*loaderHost) Reboot(context.Context) error                          { return nil }
func (*loaderHost) Check(context.Context, []images.Gate) []updater.Result { return nil }

type roots struct{ held *[2]string }

func (r roots) Slots() ([]slot.Slot, error) {
	return []slot.Slot{{ID: slot.A, RootHash: r.held[0], Root: mib, Verity: mib},
		{ID: slot.B, RootHash: r.held[1], Root: mib, Verity: mib}}, nil
}
func (roots) Write(context.Context, slot.ID, slot.Content) error { return nil }
func (roots) Check(context.Context, slot.ID, string) error       { return nil }
func (r roots) Seal(_ context.Context, id slot.ID, hash string) error {
	r.held[id[0]-'a'] = hash
	return nil
}

// hostPartition implements loader.Partition.
type hostPartition struct {
	loader.Extent
	device slot.Device
}

func (h *loaderHost) partition(n int) hostPartition { return hostPartition{extents()[n], h} }

func (p hostPartition) open() (powercut.Volume, error) {
	return powercut.OpenVolume(p.device, p.Offset, p.Size)
}

func (p hostPartition) Use(_ context.Context, f func(boot.ESP) error) error {
	volume, err := p.open()
	if err != nil {
		return err
	}
	return f(boot.ESP{Volume: volume})
}

func (p hostPartition) Format(files []esp.File) error { return p.FormatAt(p.device, p.Offset, files) }

func (h *loaderHost) esp(n int) boot.ESP { return boot.ESP{Volume: must(h.partition(n).open())} }
