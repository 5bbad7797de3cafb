// Package ethtool reads and changes the offloads and Wake-on-LAN of NICs, with the ioctls of linux/ethtool.h.
//
// Rejected: the program ethtool, which a recipe may omit, and whose output would have to be parsed with each heartbeat;
// github.com/safchain/ethtool 0.7, which clears a buffer of 1 MiB for each read of a feature, and passes its buffers to
// the kernel as integers, which the runtime does not update if it moves them.
package ethtool

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Feature is a pattern for the kernel's names of features, or [WakeOnLAN].
type Feature string

// The offloads are those that the settings of the same name select in systemd.link(5).
const (
	WakeOnLAN        Feature = "wake-on-lan" // waking by a magic packet
	ReceiveChecksum  Feature = "rx-checksum"
	TransmitChecksum Feature = "tx-checksum-*"
	TSO              Feature = "tx-tcp-segmentation"
	TSO6             Feature = "tx-tcp6-segmentation"
	GSO              Feature = "tx-generic-segmentation"
	GRO              Feature = "rx-gro"
	LRO              Feature = "rx-lro"
)

const (
	featureNames = 4      // ETH_SS_FEATURES
	nameLength   = 32     // ETH_GSTRING_LEN
	wakeMagic    = 1 << 5 // WAKE_MAGIC
)

// Kernel changes the NICs of the running kernel.
type Kernel struct{}

// Get reports whether a feature is active. One that the driver does not have is not.
func (Kernel) Get(nic string, f Feature) (bool, error) {
	if f == WakeOnLAN {
		info, err := wakeInfo(nic)
		return info[2]&wakeMagic != 0, err
	}
	mask, state, err := features(nic, f)
	for i := range mask {
		if state[4*i+2]&mask[i] != 0 {
			return true, nil
		}
	}
	return false, err
}

// Set requests a feature. The request has no effect if the feature is fixed, or depends on one that is off.
func (Kernel) Set(nic string, f Feature, on bool) error {
	if f == WakeOnLAN {
		info, err := wakeInfo(nic)
		if err != nil || info[1] == 0 {
			return err
		}
		info[0] = unix.ETHTOOL_SWOL
		info[2] = 0
		if on {
			info[2] = info[1] & wakeMagic
		}
		return call(nic, info)
	}
	mask, state, err := features(nic, f)
	if err != nil {
		return err
	}
	request := []uint32{unix.ETHTOOL_SFEATURES, uint32(len(mask))}
	for i := range mask {
		changeable := mask[i] & state[4*i]
		request = append(request, changeable, 0)
		if on {
			request[len(request)-1] = changeable
		}
	}
	return call(nic, request)
}

// wakeInfo returns a struct ethtool_wolinfo: the command, the supported modes, the enabled modes and a password.
func wakeInfo(nic string) ([]uint32, error) {
	info := []uint32{unix.ETHTOOL_GWOL, 0, 0, 0, 0}
	if err := call(nic, info); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return info, err
	}
	return info, nil
}

// features returns the bits of a feature in blocks of 32, and four words for each block: the changeable, requested,
// active and fixed features.
func features(nic string, f Feature) (mask, state []uint32, err error) {
	sets := []uint32{unix.ETHTOOL_GSSET_INFO, 0, 0, 0, 0}
	binary.NativeEndian.PutUint64(bytesOf(sets[2:]), 1<<featureNames)
	if err := call(nic, sets); err != nil {
		return nil, nil, err
	}
	count := sets[4]
	blocks := (count + 31) / 32
	names := append([]uint32{unix.ETHTOOL_GSTRINGS, featureNames, count}, make([]uint32, count*nameLength/4)...)
	state = append([]uint32{unix.ETHTOOL_GFEATURES, blocks}, make([]uint32, 4*blocks)...)
	if err := cmp.Or(call(nic, names), call(nic, state)); err != nil {
		return nil, nil, err
	}
	mask = make([]uint32, blocks)
	for i := range count {
		name := bytes.TrimRight(bytesOf(names[3:])[i*nameLength:][:nameLength], "\x00")
		if matches, _ := path.Match(string(f), string(name)); matches {
			mask[i/32] |= 1 << (i % 32)
		}
	}
	return mask, state[2:], nil
}

func bytesOf(words []uint32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(&words[0])), 4*len(words))
}

// call sends a command, whose words the kernel overwrites with its response.
func call(nic string, command []uint32) error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("cannot open a socket: %w", err)
	}
	defer unix.Close(socket)
	request := struct { // struct ifreq
		name [unix.IFNAMSIZ]byte
		data *uint32
		_    [16]byte
	}{data: &command[0]}
	copy(request.name[:unix.IFNAMSIZ-1], nic)
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(socket), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request)))
	if errno != 0 {
		return fmt.Errorf("cannot reach the driver of %s: %w", nic, errno)
	}
	return nil
}
