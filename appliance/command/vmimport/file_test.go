package vmimport

import (
	"archive/tar"
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"roost/appliance/api"
)

//go:embed testdata/till.ovf
var ovfContent string

func TestOVFPlans(t *testing.T) {
	const plain = "till 1 64M linux bios q35 vmxnet3 disk0@sata disk1@sata { 0 00:50:56:00:00:0a } |"
	edit := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(ovfContent) }
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(edit("UTF-8", "UTF-16"))
	virtualBox := edit("byte * 2^20</", "MegaBytes</", "00:50:56:00:00:0A", "", ">6<", ">5<", "</VirtualSystem>",
		`<Machine><Hardware><Network><Adapter enabled="false" MACAddress="080027000001"/>
		<Adapter enabled="true" MACAddress="080027000002"/></Network></Hardware></Machine></VirtualSystem>`)
	for _, test := range [][2]string{
		{ovfContent, plain},
		{wide, plain},
		{edit("UTF-8", "ISO-8859-1", "VM Network", "B\xfcro"), plain},
		{edit("VM Network", "B\xfcro"), "invalid UTF-8; export the VM again, or save the file as UTF-8"},
		{edit("UTF-8", "EBCDIC"), `unknown encoding "EBCDIC"`},
		{virtualBox, "64M linux bios pc vmxnet3 disk0@ide disk1@ide { 0 08:00:27:00:00:02 }"},
		{edit(`"bios"`, `"efi"`, "debian12_64", "windows9_64"), "windows uefi q35"},
		{edit("00:50:56:00:00:0A", ""), "no MAC address for net0"},
		{edit("disk.vmdk", "../disk.vmdk"), "which is outside it"},
		{edit("disk.vmdk", "%2e%2e/disk.vmdk"), "which is outside it"},
		{edit("disk.vmdk", "/disk.vmdk"), "which is outside it"},
		{edit("disk.vmdk", `C:\disk.vmdk`), "which is outside it"},
		{edit("disk.vmdk", "https://images.example/disk.vmdk"), "which is outside it"},
		{edit(`ovf:id="file1"`, `ovf:id="file1" ovf:compression="gzip"`), "compressed or split"},
		{edit(`"blank"/>`, `"blank" ovf:parentRef="root"/>`), "without snapshots"},
		{edit(`"5"`, `"${size}"`), "invalid size"},
		{edit("</Envelope>", "<VirtualSystem/></Envelope>"), "exactly one VM"},
		{edit("</Envelope>", "<VirtualSystemCollection><VirtualSystemCollection/></VirtualSystemCollection></Envelope>"),
			"exactly one VM"},
		{ovfContent[:500], "its OVF file is invalid"},
	} {
		vm, err := parseOVF(test[0])
		got := fmt.Sprint(err)
		if err == nil {
			got = summary(vm, Options{})
		}
		expectAll(t, got, test[1])
	}
}

func newExport(t *testing.T) *workspace {
	w := newWorkspace(t)
	w.write("vm/till.ovf", ovfContent)
	w.run(`qemu-img convert -O vmdk -o subformat=streamOptimized raw vm/disk.vmdk
		echo "SHA256(disk.vmdk)= $(sha256sum <vm/disk.vmdk | cut -c-64)" >vm/till.mf`)
	return w
}

func TestOVA(t *testing.T) {
	w := newExport(t)
	w.run("tar cf nested.ova ./vm; cd vm; tar cf ../till.OVA till.ovf till.mf disk.vmdk")
	vmdk, _ := os.ReadFile(w.path("vm/disk.vmdk"))
	for _, name := range []string{"till.OVA", "nested.ova", "vm/till.ovf"} {
		source := w.mustOpen(name)
		s := newSite(source)
		root := source.Disks[0]
		blank := source.Disks[1]
		if err := s.receive(t.Context(), source, nil); err != nil || !bytes.Equal(s.disks["disk0"], vmdk) ||
			root.Format != "vmdk" || root.Capacity != int64(len(rawDisk())) || blank.Size != 5<<20 ||
			s.takeWrites() != "disk0:0:true" {
			t.Errorf("%s has %+v: %v", name, source.Disks, err)
		}
	}
}

func TestRefusedOVA(t *testing.T) {
	for script, want := range map[string]string{
		"tar cPf ../out.ova till.ovf disk.vmdk ../raw":                  `"../raw", which is outside it`,
		"tar cPf ../out.ova till.ovf $PWD/disk.vmdk":                    "which is outside it",
		"ln -sf ../raw disk.vmdk; tar cf ../out.ova *":                  "is a link",
		"tar cf ../out.ova till.ovf":                                    `the OVA has no file "disk.vmdk"`,
		"tar cf ../out.ova disk.vmdk":                                   "no .ovf file",
		"tar czf ../out.ova *":                                          "compressed",
		"tar cf ../out.ova till.ovf disk.vmdk; truncate -s 9K ../*.ova": "truncated",
		"echo >>disk.vmdk; tar cf ../out.ova *":                         "another digest than the manifest",
	} {
		w := newExport(t)
		w.run("cd vm; " + script)
		w.expectRefusal("out.ova", want)
	}
	w := newExport(t)
	w.run("ln -sf ../raw vm/disk.vmdk")
	w.expectRefusal("vm/till.ovf", "escapes")
}

func TestDiskFiles(t *testing.T) {
	w := newWorkspace(t)
	for flags, want := range map[string]string{
		"raw": "raw 0", "qcow2": "qcow2 8454144", "vmdk": "vmdk 8454144", "vhdx -o block_size=1M": "vhdx 8454144",
		"vmdk -o subformat=monolithicFlat": "raw 0",
	} {
		w.run("qemu-img convert -O " + flags + " raw out")
		d := w.mustOpen("out").Disks[0]
		if got := fmt.Sprint(d.Format, " ", d.Capacity); got != want || d.Format == "raw" && d.Size != 8454144 {
			t.Errorf("%s: got %+v", flags, d)
		}
	}
	w.write("sub/escape.vmdk", flatDescriptor("../raw"))
	w.expectRefusal("sub/escape.vmdk", "outside its directory")
	for script, want := range map[string]string{
		"qemu-img create -f qcow2 -F raw -b raw out":                                    "backing file",
		"qemu-img create -f qcow2 -o data_file=data out 1M":                             "external data file",
		"qemu-img create -f vmdk b 1M; qemu-img create -f vmdk -F vmdk -b b out":        "delete the VM's snapshots",
		"qemu-img create -f vmdk -o subformat=twoGbMaxExtentSparse out 3G":              "2 extents instead of one",
		"qemu-img create -f vmdk -o subformat=twoGbMaxExtentSparse a 1M; mv a-s001 out": "one part of a VMDK",
		"printf CD001 | dd of=out bs=1 seek=32769":                                      "roost vm create --iso",
		"touch out": "empty",
		"true":      "no such file",
	} {
		w.run("rm -f out; " + script)
		w.expectRefusal("out", want)
	}
}

func TestIncompleteDisks(t *testing.T) {
	disk := []byte(partitioned("\xeb\x63", 0x83))
	copy(disk[454:], "\x00\x08\x00\x00\x00\xf8\x9f\x00") // the partition ends at 5 GiB
	w := newWorkspace(t)
	w.write("cut", string(disk))
	w.run(`qemu-img convert -O qcow2 cut cut.qcow2; qemu-img convert -O vmdk -o subformat=monolithicFlat cut cut.vmdk
		qemu-img create -f vmdk -o subformat=twoGbMaxExtentSparse sp.vmdk 5G
		qemu-img create -f vmdk -o subformat=twoGbMaxExtentFlat fl.vmdk 5G; dd if=cut of=fl-f001.vmdk conv=notrunc
		qemu-img convert -O qcow2 fl.vmdk entire.qcow2`)
	for _, name := range []string{"cut", "cut.qcow2", "cut.vmdk", "fl-f001.vmdk"} {
		w.expectRefusal(name, "but its partitions need 5368709120")
	}
	for _, name := range []string{"fl-f001.vmdk", "sp-s001.vmdk"} {
		w.expectRefusal(name, "convert the descriptor")
	}
	w.mustOpen("entire.qcow2")
}

func TestTransferResumes(t *testing.T) {
	w := newWorkspace(t)
	source := w.mustOpen("raw")
	s := newSite(source)
	s.onWrite = func() error {
		if len(s.writes) > 0 {
			return errors.New("connection refused")
		}
		return nil
	}
	if err := s.receive(t.Context(), source, nil); !errors.Is(err, ErrDisconnected) || s.committed {
		t.Fatalf("got %v", err)
	}
	s.onWrite = func() error { // it is busy once
		s.onWrite = nil
		return api.Busy.Errorf("busy")
	}
	if err := s.receive(t.Context(), source, nil); err != nil || !bytes.Equal(s.disks["disk0"], rawDisk()) ||
		s.takeWrites() != "disk0:0:true disk0:2:true" {
		t.Errorf("got %v", err)
	}
}

func FuzzOVF(f *testing.F) {
	f.Add(ovfContent)
	f.Add("SHA1(disk.vmdk)= 00\n")
	f.Fuzz(func(t *testing.T, content string) {
		parseManifest(content)
		vm, err := parseOVF(content)
		if err != nil {
			return
		}
		for _, d := range vm.Disks {
			if d.Origin != "" && !fs.ValidPath(d.Origin) || d.Size < 0 {
				t.Errorf("got %+v", d)
			}
		}
		summary(vm, Options{})
	})
}

func FuzzFile(f *testing.F) {
	var ova bytes.Buffer
	archive := tar.NewWriter(&ova)
	if err := errors.Join(archive.WriteHeader(&tar.Header{Name: "a.ovf"}), archive.Close()); err != nil {
		f.Fatal(err)
	}
	f.Add(ova.Bytes())
	f.Add([]byte("QFI\xfb\x00\x00\x00\x03"))
	f.Add([]byte("KDMV\nRW 1 SPARSE \"a\""))
	f.Fuzz(func(t *testing.T, content []byte) {
		file := io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content)))
		d := &Disk{}
		if err := inspect(file, d); err == nil && d.Capacity < 0 {
			t.Errorf("got %+v", d)
		}
		members, _, _ := readOVA(file)
		for name := range members {
			if !fs.ValidPath(name) {
				t.Errorf("got %q", name)
			}
		}
	})
}
