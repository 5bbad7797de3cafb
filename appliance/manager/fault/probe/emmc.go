package probe

import (
	"context"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Offsets in the EXT_CSD register (JESD84-B51, section 7.4).
const preEOLInfo, lifeTimeA, lifeTimeB = 267, 268, 269

// card reads the health of an eMMC device. The copy of the register in sysfs dates from boot, so it is only a
// fallback.
func (l *healthProbe) card(ctx context.Context, d disk) health {
	t := tree(l.probes.Root)
	dir := "sys/block/" + d.name + "/device"
	if t.text(dir, "type") != "MMC" {
		return health{unknown: "SD cards do not report their health"}
	}
	h, done := l.cards.do(ctx, d.name, healthTimeout, func() health {
		if register, err := l.extCSD(t.path(d.Path)); err == nil {
			return cardHealth(register[lifeTimeA], register[lifeTimeB], register[preEOLInfo])
		}
		var a, b, preEOL uint8 // 0 is "not defined"
		fmt.Sscanf(t.text(dir, "life_time"), "0x%x 0x%x", &a, &b)
		fmt.Sscanf(t.text(dir, "pre_eol_info"), "0x%x", &preEOL)
		return cardHealth(a, b, preEOL)
	})
	if !done {
		return health{unknown: "it does not respond"}
	}
	return h
}

// cardHealth interprets the lifetime estimates of the two memory types (in tenths, starting at 1) and the consumption
// of spare blocks. A device may define either without the other.
func cardHealth(lifeA, lifeB, preEOL uint8) (h health) {
	const urgent = 3
	if life := max(lifeA, lifeB); life > 0 {
		h.used = 10 * float64(life-1)
	} else if preEOL == 0 {
		h.unknown = "eMMC before version 5.0 does not report its health"
	}
	if preEOL == urgent {
		h.failing = "nearly all of its spare blocks are used"
	}
	return h
}

// mmcCommand is struct mmc_ioc_cmd of linux/mmc/ioctl.h.
type mmcCommand struct {
	_, _                     int32
	opcode, _                uint32
	_                        [4]uint32
	flags, blockSize, blocks uint32
	_                        [5]uint32
	data                     unsafe.Pointer
}

// readExtCSD reads the 512 bytes of the EXT_CSD register, as "mmc extcsd read" does. smartctl does not support eMMC.
func readExtCSD(device string) ([]byte, error) {
	const (
		mmcIOCCmd  = 0xc048b300
		sendExtCSD = 8
		flags      = 0xb5 // MMC_RSP_SPI_R1 | MMC_RSP_R1 | MMC_CMD_ADTC
	)
	f, err := os.Open(device)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	register := make([]byte, 512)
	c := &mmcCommand{opcode: sendExtCSD, flags: flags, blockSize: 512, blocks: 1, data: unsafe.Pointer(&register[0])}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), mmcIOCCmd, uintptr(unsafe.Pointer(c))); errno != 0 {
		return nil, errno
	}
	return register, nil
}
