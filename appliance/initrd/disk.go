package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"roost/images/disk"
)

// diskWait bounds the wait for slow controllers and spinning disks.
const diskWait = 60 * time.Second

// findRootOnDisk finds the root and verity partitions of this release on the disk that holds the given partition.
// Both are found by GUID: the root partition's is the first half of the root hash, the verity partition's the second
// (UAPI.2 Discoverable Partitions).
func (m *machine) findRootOnDisk(loader string) error {
	rootGUID, verityGUID, err := disk.SlotGUIDs(m.args.rootHash)
	if err != nil {
		return err
	}
	loaderGUID, err := disk.ParseGUID(loader)
	if err != nil {
		return fmt.Errorf("cannot parse the boot partition that the firmware reports: %v", err)
	}
	events, err := openUevents()
	if err != nil {
		return err
	}
	defer events.close()
	m.loadForDevices() // devices that appeared before the socket was open, such as a slow USB disk
	deadline := time.Now().Add(diskWait)
	for {
		if node, table := diskHolding("/sys/class/block", loaderGUID); node != "" && hasNodes(node, table) {
			return m.useDisk(node, table, rootGUID, verityGUID)
		}
		if !events.wait(time.Until(deadline)) {
			return fmt.Errorf("cannot find the disk this machine booted from (partition %s) within %d s; this image may have no driver for it", loader, int(diskWait.Seconds()))
		}
		m.loadForDevices()
	}
}

// hasNodes reports whether the kernel has created the nodes of all partitions. The disk is readable slightly earlier.
func hasNodes(node string, table *disk.Table) bool {
	for _, p := range table.Partitions {
		if _, err := os.Stat(partitionNode(node, p.Number)); err != nil {
			return false
		}
	}
	return true
}

// useDisk fills m.root from the partitions of the disk this machine booted from.
func (m *machine) useDisk(node string, table *disk.Table, root, verity disk.GUID) error {
	data, okData := table.FindUUID(root)
	tree, okTree := table.FindUUID(verity)
	if !okData || !okTree {
		return fmt.Errorf("cannot find the root image %.16s… on %s, the disk this machine booted from",
			m.args.rootHash, node)
	}
	m.root = rootSource{data: partitionNode(node, data.Number), verity: partitionNode(node, tree.Number)}
	if state, ok := table.Find(disk.State); ok {
		m.root.state = partitionNode(node, state.Number)
		m.root.stateSize = state.Size
		m.stateFull = fillsDisk(node, table)
	}
	m.record.Origin = "disk"
	m.record.Disk = node
	m.con.step("root image on %s (%s)", m.root.data, data.Name)
	return nil
}

// fillsDisk reports whether the state partition extends to the end of the disk. If unsure it returns false, which
// leaves the decision to roostd grow.
func fillsDisk(node string, table *disk.Table) bool {
	f, err := os.Open(node)
	if err != nil {
		return false
	}
	defer f.Close()
	end, err := f.Seek(0, io.SeekEnd)
	grown := *table
	grown.Partitions = slices.Clone(table.Partitions)
	return err == nil && !grown.ExtendState(end)
}

// ext4Fills reports whether an ext4 file system is as large as size bytes allow. It reads only the lower 32 bits of
// the block count, which can only make it report false (Linux, Documentation/filesystems/ext4/super.rst).
func ext4Fills(node string, size int64) bool {
	f, err := os.Open(node)
	if err != nil {
		return false
	}
	defer f.Close()
	super := make([]byte, 1024)
	if _, err := f.ReadAt(super, 1024); err != nil || binary.LittleEndian.Uint16(super[56:]) != 0xef53 {
		return false
	}
	blocks := binary.LittleEndian.Uint32(super[4:])
	shift := binary.LittleEndian.Uint32(super[24:])
	return shift <= 6 && int64(blocks) >= size>>(10+shift)
}

// diskHolding returns the node and table of the disk that has a partition of the given GUID, or "".
func diskHolding(class string, guid disk.GUID) (string, *disk.Table) {
	dirs, err := filepath.Glob(filepath.Join(class, "*"))
	if err != nil {
		return "", nil
	}
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
			continue
		}
		node := "/dev/" + filepath.Base(dir)
		table, err := readTable(node)
		if err != nil {
			continue // not a GPT disk
		}
		if _, ok := table.FindUUID(guid); ok {
			return node, table
		}
	}
	return "", nil
}

func readTable(node string) (*disk.Table, error) {
	f, err := os.Open(node)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	return disk.Read(f, size)
}

// partitionNode names partition n of a disk as the kernel does.
func partitionNode(disk string, n int) string {
	if last := disk[len(disk)-1]; last >= '0' && last <= '9' {
		return disk + "p" + strconv.Itoa(n)
	}
	return disk + strconv.Itoa(n)
}

// uevents is the kernel's stream of device events.
type uevents struct{ fd int }

func openUevents() (*uevents, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_KOBJECT_UEVENT)
	if err != nil {
		return nil, fmt.Errorf("cannot listen for devices: %v", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1}); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("cannot listen for devices: %v", err)
	}
	return &uevents{fd: fd}, nil
}

func (u *uevents) close() { unix.Close(u.fd) }

// wait returns true after an event, and false on timeout.
func (u *uevents) wait(limit time.Duration) bool {
	if limit <= 0 {
		return false
	}
	tv := unix.NsecToTimeval(limit.Nanoseconds())
	if err := unix.SetsockoptTimeval(u.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv); err != nil {
		return false
	}
	buf := make([]byte, 8192)
	_, _, err := unix.Recvfrom(u.fd, buf, 0)
	return err == nil || errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.EINTR)
}

// prepareState formats a fresh state partition or checks an existing one, using programs from the verified root.
func (m *machine) prepareState(device string) error {
	fresh, err := isFresh(sysroot + m.root.state) // /dev is in the root image by now
	if err != nil {
		return err
	}
	if fresh {
		m.con.step("formatting the state partition %s", m.root.state)
		return format(sysroot+m.root.state, func() error {
			return m.con.watchdog.during(func() error {
				// Discarding can take minutes on an SD card, and the partition is empty.
				return runInRoot(
					"/usr/sbin/mkfs.ext4", "-q", "-F", "-E", "nodiscard", "-L", "state",
					m.root.state, stateBlocks(m.root.state),
				)
			})
		})
	}
	return checkState(m.con, func(flags ...string) error {
		return m.con.watchdog.during(func() error {
			return runInRoot("/usr/sbin/e2fsck", append(flags, device)...)
		})
	})
}

// checkState repairs the state partition with e2fsck: first only safe repairs, then, if errors remain, all of them. No
// operator is present to confirm, and a host that does not boot cannot recover any data.
func checkState(con *console, check func(flags ...string) error) error {
	const repaired, left = 1 | 2, 4 // exit status bits of e2fsck(8)
	var exit *exitError
	err := check("-p")
	if errors.As(err, &exit) && exit.code&left != 0 {
		con.warn("%v; running a full repair", err)
		err = check("-f", "-y")
	}
	if errors.As(err, &exit) && exit.code&^repaired == 0 {
		con.warn("the file system of the state partition was repaired")
		return nil
	}
	return err
}

// format creates the file system of a fresh state partition. mkfs would overwrite the fresh marker early, so the
// marker is first moved to the tail, outside the file system. After a power cut, the next boot then formats again.
func format(node string, mkfs func() error) error {
	f, err := os.OpenFile(node, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("cannot format the state partition: %v", err)
	}
	defer f.Close()
	end, err := f.Seek(0, io.SeekEnd)
	for _, block := range []struct {
		text string
		at   int64
	}{{disk.FreshMark, end - markBlock}, {"", 0}} {
		if err == nil {
			err = writeBlock(f, block.text, block.at)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot mark the state partition: %v", err)
	}
	if err := mkfs(); err != nil {
		return err
	}
	return writeBlock(f, "", end-markBlock)
}

const markBlock = 4096 // bytes

// writeBlock durably overwrites a block with text, padded with zeros.
func writeBlock(f *os.File, text string, at int64) error {
	block := make([]byte, markBlock)
	copy(block, text)
	if _, err := f.WriteAt(block, at); err != nil {
		return err
	}
	return f.Sync()
}

// isFresh reports whether the partition has the fresh marker. A marker in the tail counts only if the first block is
// blank, because it may be left over from before an installation.
func isFresh(node string) (bool, error) {
	f, err := os.Open(node)
	if err != nil {
		return false, fmt.Errorf("cannot read the state partition: %v", err)
	}
	defer f.Close()
	head := make([]byte, markBlock)
	tail := make([]byte, markBlock)
	end, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = f.ReadAt(head, 0)
	}
	if err == nil {
		_, err = f.ReadAt(tail, end-markBlock)
	}
	if err != nil {
		return false, fmt.Errorf("cannot read the state partition: %v", err)
	}
	mark := []byte(disk.FreshMark)
	written := func(b byte) bool { return b != 0 && b != 0xff } // erased flash may read as either
	return bytes.HasPrefix(head, mark) || bytes.HasPrefix(tail, mark) && !slices.ContainsFunc(head, written), nil
}

// stateBlocks returns the size argument for mkfs.ext4: the partition without the reserved tail.
func stateBlocks(node string) string {
	b, err := os.ReadFile(filepath.Join(sysroot, "/sys/class/block", filepath.Base(node), "size"))
	sectors, convErr := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
	if err != nil || convErr != nil || sectors*512 <= disk.StateTail {
		return ""
	}
	return strconv.FormatInt((sectors*512-disk.StateTail)>>10, 10) + "k"
}
