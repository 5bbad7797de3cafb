package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"roost/images/depot"
	iso "roost/images/disk/medium"
)

// Values of Spec.MediumKind.
const (
	USBStick = "usb"
	USBCD    = "usb-cd" // like the virtual CD of a BMC
	SATACD   = "sata-cd"
)

// drives are QEMU's devices for the kinds of media.
var drives = map[string]string{
	USBStick: "scsi-hd,bus=plug.0,removable=on",
	USBCD:    "scsi-cd,bus=plug.0",
	SATACD:   "ide-cd,bus=ide.2",
}

const driveName = "roost-lab-drive" // argv[0] of the process for Spec.MediumDelay

// checkMedium validates the medium, and makes its path absolute.
func (s *Spec) checkMedium() (err error) {
	switch {
	case s.MediumKind != "" && drives[s.MediumKind] == "":
		return fmt.Errorf("unknown kind of medium %q: want usb, usb-cd or sata-cd", s.MediumKind)
	case s.MediumKind == SATACD && s.MediumDelay > 0:
		return errors.New("only a USB drive can appear late")
	case s.Medium == "":
		return nil
	}
	if _, err = os.Stat(s.Medium); err == nil {
		s.Medium, err = filepath.Abs(s.Medium)
	}
	return err
}

func (m vm) driveArguments() (a []string) {
	if m.MediumKind == "" {
		return nil
	}
	if m.MediumKind != SATACD {
		a = append(a, "-device", "qemu-xhci,id=ports", "-device", "usb-bot,id=plug,bus=ports.0")
	}
	if m.BIOS { // SeaBIOS then copies its screen to the serial console
		a = append(a, "-machine", "graphics=off")
	}
	backend := "if=none,id=medium,readonly=on"
	if m.Medium != "" {
		backend += ",format=raw,file=" + strings.ReplaceAll(m.Medium, ",", ",,")
	}
	return append(a, "-drive", backend, "-device", drives[m.MediumKind]+",id=drive,drive=medium"+m.bootIndex(0))
}

// bootIndex returns the device option for Spec.MediumFirst. OVMF drops the boot entries of devices that have none.
func (m vm) bootIndex(n int) string {
	if !m.MediumFirst {
		return ""
	}
	return fmt.Sprint(",bootindex=", n)
}

// Eject removes the medium. The USB drive of a running VM is unplugged.
func (m *Machine) Eject() error { return m.Insert("") }

// Insert replaces the medium. A container reads it at its next boot, and keeps the release that it was created with.
func (m *Machine) Insert(path string) error {
	next := m.Spec
	next.Medium = path
	err := next.checkMedium()
	if err == nil && m.Kind != Container && m.Running() {
		err = vm{m}.changeMedium(next.Medium)
	}
	if err != nil {
		return fmt.Errorf("cannot change the medium of %s: %w", m.Name, err)
	}
	m.Spec = next.withDefaults()
	return m.save()
}

func (m vm) changeMedium(path string) error {
	change := qmpCommand{"eject", map[string]any{"id": "drive", "force": true}}
	if path != "" {
		change = qmpCommand{"blockdev-change-medium",
			map[string]any{"id": "drive", "force": true, "filename": path, "format": "raw"}}
	}
	switch m.MediumKind {
	case "":
		return errors.New("it has no drive; power it off first")
	case SATACD:
		return m.control(context.Background(), change)
	}
	return m.control(context.Background(), plugUSB(false), change, plugUSB(path != ""))
}

func plugUSB(in bool) qmpCommand {
	return qmpCommand{"qom-set",
		map[string]any{"path": "/machine/peripheral/plug", "property": "attached", "value": in}}
}

func (m vm) startMediumDelay() error {
	if m.MediumDelay <= 0 {
		return nil
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{driveName, m.dir}
	return m.lab.Spawn("drive-"+m.Name, cmd)
}

// delayMedium unplugs the drive of the VM in dir for Spec.MediumDelay whenever an initrd starts, until the power-off.
func delayMedium(dir string) error {
	m, err := readMachine(dir)
	if err != nil {
		return err
	}
	log, err := os.Open(m.ConsoleLog())
	if err != nil {
		return err
	}
	defer log.Close()
	_, err = log.Seek(0, io.SeekEnd)
	var text bytes.Buffer
	for qemu := m.pid(); err == nil && qemu != 0 && m.pid() == qemu; time.Sleep(100 * time.Millisecond) {
		_, err = text.ReadFrom(log)
		started := bytes.Contains(text.Bytes(), []byte("roost: Roost boots"))
		text.Next(bytes.LastIndexByte(text.Bytes(), '\n') + 1)
		if started {
			text.Reset()
			err = vm{m}.control(context.Background(), plugUSB(false))
			time.Sleep(m.MediumDelay)
			err = errors.Join(err, vm{m}.control(context.Background(), plugUSB(true)))
		}
	}
	return err
}

// unpackMedium does with the medium what the initrd does.
func (m *Machine) unpackMedium(dir string) error {
	f, err := os.Open(m.Medium)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	image, err := iso.Open(f, size)
	if err != nil {
		return err
	}
	return image.Unpack(dir)
}

// useMedium makes the release on the medium the one that the container runs.
func (c container) useMedium(ctx context.Context) error {
	dir := filepath.Join(c.dir, "medium")
	defer os.RemoveAll(dir)
	if err := c.unpackMedium(dir); err != nil {
		return err
	}
	d, err := depot.Open(ctx, filepath.Join(dir, "depot"), depot.Options{})
	if err != nil {
		return err
	}
	defer d.Close()
	r, err := d.Get(ctx, "")
	if err == nil {
		c.Root, err = c.lab.Unpack(ctx, r)
	}
	return err
}
