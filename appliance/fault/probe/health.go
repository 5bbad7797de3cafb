package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

// health is what a disk says of itself.
type health struct {
	failing string  // why it will fail; empty: it does not say so
	used    float64 // percent of its rated writes; 0 is unknown, too
}

// healths asks disks how they are. Nothing is written to a disk, and one that sleeps is left alone.
type healths struct {
	probes *Probes
	read   func(t tree, d disk) (health, error)
	ask    apart[health]
	before []api.Condition
}

const diskLimit = 10 * time.Second // for one disk

func (l *healths) find(ctx context.Context, f *finds) {
	for _, d := range l.probes.disks() {
		if d.guest {
			continue
		}
		said, done := l.ask.do(ctx, d.name, diskLimit, func() health {
			h, err := l.read(tree(l.probes.Root), d)
			if err != nil {
				return health{used: -1}
			}
			return h
		})
		if !done || said.used < 0 {
			f.repeat(l.before, d.id) // of a disk that never answers there is nothing to repeat
			continue
		}
		if said.failing != "" {
			f.add("disk-failing", d.id, "disk "+d.String()+" says that "+said.failing)
		}
		f.measure("disk-worn", d.id, said.used, 1, func(shown float64) string {
			return fmt.Sprintf("%.0f %% of the rated writes of disk %s are used", shown, &d)
		})
	}
	l.before = f.wrong
}

var errSilent = errors.New("the disk does not tell")

// readHealth asks a disk in the way of its kind.
func readHealth(t tree, d disk) (health, error) {
	if d.Bus == "mmc" {
		dir := "sys/block/" + d.name + "/device"
		return cardHealth(t.text(dir, "life_time"), t.text(dir, "pre_eol_info"))
	}
	if d.Bus != "nvme" && d.Bus != "sata" && d.Bus != "scsi" {
		return health{}, errSilent
	}
	f, err := os.OpenFile(t.path(d.Path), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return health{}, err
	}
	defer f.Close()
	switch {
	case d.Bus == "nvme":
		log, err := nvmeLog(f, 2, 512)
		if err != nil {
			return health{}, err
		}
		return nvmeHealth(log)
	case d.Bus == "sata" || t.text("sys/block", d.name, "device/vendor") == "ATA": // some are behind a SAS controller
		return ataHealth(f, d.Rotational)
	}
	return scsiHealth(f)
}

// cardHealth reads what eMMC tells (JESD84-B51, sections 7.4.36 to 7.4.38): its wear in tenths, of two kinds of
// memory, and how many spare blocks are gone.
func cardHealth(life, spare string) (h health, err error) {
	var first, second, gone int
	if n, _ := fmt.Sscanf(life, "0x%x 0x%x", &first, &second); n < 2 || max(first, second) == 0 {
		return h, errSilent
	}
	h.used = float64(10 * (max(first, second) - 1))
	if n, _ := fmt.Sscanf(spare, "0x%x", &gone); n == 1 && gone == 3 {
		h.failing = "nearly all of its spare blocks are used"
	}
	return h, nil
}

// nvmeHealth reads the log page "SMART / Health Information" (NVM Express Base Specification 2.0, section 5.16.1.3).
// That a disk is warm does not mean that it fails.
func nvmeHealth(log []byte) (h health, err error) {
	if len(log) < 6 {
		return h, errSilent
	}
	h.used = float64(log[5])
	for bit, why := range map[byte]string{
		1 << 0: "few of its spare blocks are left", 1 << 2: "it is no longer reliable", 1 << 3: "it can only be read",
		1 << 4: "its memory would not survive a power cut",
	} {
		if log[0]&bit != 0 && (h.failing == "" || why < h.failing) {
			h.failing = why
		}
	}
	return h, nil
}

// nvmeCommand is struct nvme_passthru_cmd of linux/nvme_ioctl.h.
type nvmeCommand struct {
	opcode, flags        uint8
	_                    uint16
	namespace, _, _      uint32
	_                    uint64
	data                 unsafe.Pointer
	_, length            uint32
	dword10, _, _        uint32
	_, _, _              uint32
	milliseconds, result uint32
}

func nvmeLog(f *os.File, page, size uint32) ([]byte, error) {
	const getLogPage, adminCommand = 0x02, 0xc0484e41 // NVME_IOCTL_ADMIN_CMD
	log := make([]byte, size)
	c := &nvmeCommand{
		opcode: getLogPage, namespace: 0xffffffff, data: unsafe.Pointer(&log[0]), length: size,
		dword10: (size/4-1)<<16 | page, milliseconds: 5000,
	}
	status, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), adminCommand, uintptr(unsafe.Pointer(c)))
	runtime.KeepAlive(log)
	if errno != 0 {
		return nil, errno
	}
	if status != 0 {
		return nil, fmt.Errorf("the disk refuses with status %#x", status)
	}
	return log, nil
}

// scsiCommand is struct sg_io_hdr of scsi/sg.h.
type scsiCommand struct {
	kind, direction         int32
	commandLength, senseMax uint8
	_                       uint16
	length                  uint32
	data, command, sense    unsafe.Pointer
	milliseconds, _         uint32
	_                       int32
	_                       unsafe.Pointer
	status, _, _, senseLen  uint8
	host, driver            uint16
	_                       int32
	_, _                    uint32
}

// scsi sends a command that reads size bytes, and returns them and what the disk adds to its answer.
func scsi(f *os.File, command []byte, size int) (data, sense []byte, err error) {
	const sgIO, none, read = 0x2285, -1, -3
	data, sense = make([]byte, max(size, 1)), make([]byte, 64)
	c := &scsiCommand{
		kind: 'S', direction: none, commandLength: uint8(len(command)), senseMax: uint8(len(sense)),
		length:  uint32(size),
		command: unsafe.Pointer(&command[0]), sense: unsafe.Pointer(&sense[0]), milliseconds: 5000,
	}
	if size > 0 {
		c.direction, c.data = read, unsafe.Pointer(&data[0])
	}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), sgIO, uintptr(unsafe.Pointer(c)))
	runtime.KeepAlive(data)
	runtime.KeepAlive(command)
	if errno != 0 {
		return nil, nil, errno
	}
	if c.host != 0 || c.status != 0 && c.senseLen == 0 {
		return nil, nil, errSilent
	}
	return data[:size], sense[:min(int(c.senseLen), len(sense))], nil
}

// ata sends an ATA command through SCSI (SAT-5, section 12.2.2).
func ata(f *os.File, command, feature, count uint8, address uint32, size int) (data []byte, a ataAnswer, err error) {
	const withoutData, readData, extended, wantAnswer, fromDisk = 3 << 1, 4 << 1, 1, 0x20, 0x0e
	c := []byte{
		0x85, withoutData, wantAnswer, 0, feature, 0, count, 0, byte(address), 0, byte(address >> 8), 0,
		byte(address >> 16), 0, command, 0,
	}
	if size > 0 {
		c[1], c[2] = readData|extended, fromDisk
	}
	data, sense, err := scsi(f, c, size)
	if err != nil || size > 0 {
		if len(sense) > 0 {
			err = errSilent // it does not know the command
		}
		return data, a, err
	}
	a, err = parseATA(sense)
	return nil, a, err
}

// ataAnswer is what the registers of a disk hold after a command.
type ataAnswer struct{ count, middle, high, status uint8 }

// parseATA reads them from sense data (SAT-5, section 12.2.2.7), of which there are two forms.
func parseATA(sense []byte) (a ataAnswer, err error) {
	const failed = 1
	switch {
	case len(sense) >= 22 && sense[0]&0x7f == 0x72 && sense[8] == 0x09:
		a = ataAnswer{sense[13], sense[17], sense[19], sense[21]}
	case len(sense) >= 12 && sense[0]&0x7f == 0x70:
		a = ataAnswer{sense[6], sense[10], sense[11], sense[4]}
	default:
		return a, errSilent
	}
	if a.status&failed != 0 {
		return a, errSilent
	}
	return a, nil
}

// ataHealth asks for the disk's own verdict (ACS-5, SMART RETURN STATUS) and, where it does not turn, for its wear.
func ataHealth(f *os.File, turns bool) (h health, err error) {
	const powerMode, smart, returnStatus, readLog = 0xe5, 0xb0, 0xda, 0x2f
	if _, power, err := ata(f, powerMode, 0, 0, 0, 0); err != nil || power.count == 0 {
		return h, errSilent // it sleeps
	}
	_, verdict, err := ata(f, smart, returnStatus, 0, 0xc24f00, 0)
	if err != nil {
		return h, err
	}
	if verdict.middle == 0xf4 && verdict.high == 0x2c {
		h.failing = "it will fail soon"
	}
	if !turns {
		const statistics, solidState = 0x04, 0x07
		if page, _, err := ata(f, readLog, 0, 1, solidState<<8|statistics, 512); err == nil {
			h.used = ataWear(page)
		}
	}
	return h, nil
}

// ataWear reads the page "Solid State Device Statistics" (ACS-5, section 9.5.10).
func ataWear(page []byte) float64 {
	const known = 0xc0 // supported and valid
	if len(page) < 16 || page[2] != 7 || page[15]&known != known {
		return 0
	}
	return float64(page[8])
}

// scsiHealth reads the pages "Informational Exceptions" and "Solid State Media" (SPC-6, section 7.3.10; SBC-4,
// section 6.4.10).
func scsiHealth(f *os.File) (h health, err error) {
	page := func(number uint8) ([]byte, error) {
		const logSense, present = 0x4d, 0x40
		log, sense, err := scsi(f, []byte{logSense, 0, present | number, 0, 0, 0, 0, 0, 64, 0}, 64)
		if err == nil && len(sense) > 0 {
			err = errSilent
		}
		return log, err
	}
	exceptions, err := page(0x2f)
	if err != nil {
		return h, err
	}
	const failure = 0x5d // FAILURE PREDICTION THRESHOLD EXCEEDED; others tell that it is warm
	if value := parameter(exceptions, 0x2f, 0); len(value) > 0 && value[0] == failure {
		h.failing = "it will fail soon"
	}
	if media, err := page(0x11); err == nil {
		if value := parameter(media, 0x11, 1); len(value) >= 4 {
			h.used = float64(value[3])
		}
	}
	return h, nil
}

// parameter returns the value of a parameter of a log page.
func parameter(page []byte, number uint8, code uint16) []byte {
	if len(page) < 4 || page[0]&0x3f != number {
		return nil
	}
	rest := page[4:min(len(page), 4+int(binary.BigEndian.Uint16(page[2:])))]
	for len(rest) >= 4 {
		end := 4 + int(rest[3])
		if end > len(rest) {
			return nil
		}
		if binary.BigEndian.Uint16(rest) == code {
			return rest[4:end]
		}
		rest = rest[end:]
	}
	return nil
}

// slotLook looks at the running slot: the kernel compares each block that it reads with its signed hash.
func slotLook(control string) func(context.Context, *finds) {
	return func(_ context.Context, f *finds) {
		status, err := mapperStatus(control, "root")
		if err == nil && isDamaged(status) {
			f.add("slot-damaged", "slot/running", "the system slot that runs no longer holds exactly what was signed")
		}
	}
}

// isDamaged reads the state of a verity target: V or C (Linux: Documentation/admin-guide/device-mapper/verity.rst).
func isDamaged(status string) bool { return strings.HasPrefix(status, "C") }

// mapperStatus asks the device mapper for the state of a device of one target (linux/dm-ioctl.h).
func mapperStatus(control, name string) (string, error) {
	f, err := os.OpenFile(control, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	request := &struct {
		header unix.DmIoctl
		spec   unix.DmTargetSpec
		text   [1024]byte
	}{}
	request.header.Version = [3]uint32{4, 0, 0}
	request.header.Data_size = uint32(unsafe.Sizeof(*request))
	request.header.Data_start = uint32(unsafe.Offsetof(request.spec))
	copy(request.header.Name[:len(request.header.Name)-1], name)
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.DM_TABLE_STATUS, uintptr(unsafe.Pointer(request)))
	if errno != 0 {
		return "", errno
	}
	if unix.ByteSliceToString(request.spec.Target_type[:]) != "verity" {
		return "", errors.New("no verity target")
	}
	return unix.ByteSliceToString(request.text[:]), nil
}
