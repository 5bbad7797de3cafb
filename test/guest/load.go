//go:build linux

package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// fill writes to all free memory but a small rest, and never releases it.
func fill(w http.ResponseWriter, _ *http.Request) {
	const rest = 96 << 20 // for the kernel's watermarks, the page tables and this program
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // it fails only for a bad address
	memory, err := allocate(int(info.Freeram)*int(info.Unit) - rest)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	for page := 0; page < len(memory); page += os.Getpagesize() {
		memory[page] = 1
	}
}

// allocate returns memory that is aligned to pages, as direct I/O needs it.
func allocate(size int) ([]byte, error) {
	return unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
}

// sweep makes one pass over the disk, and responds with the milliseconds that its slowest block took. With the
// parameter first, it writes every block. Otherwise it checks every block, and writes every eighth again.
func sweep(w http.ResponseWriter, r *http.Request) {
	slowest, err := sweepDisk("/dev/vda", r.FormValue("first") != "")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, slowest.Milliseconds())
}

func sweepDisk(path string, first bool) (slowest time.Duration, err error) {
	const blockSize = 1 << 20
	disk, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
	if err != nil {
		return 0, err
	}
	defer disk.Close()
	size, err := disk.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, err
	}
	block, err := allocate(blockSize)
	if err != nil {
		return 0, err
	}
	defer unix.Munmap(block)
	_, _ = rand.NewChaCha8([32]byte{}).Read(block) // it never fails
	// The first block has the count of starts, and the record.
	for offset := int64(blockSize); offset < size; offset += blockSize {
		start := time.Now()
		if !first {
			err = checkBlock(disk, block, offset)
		}
		if err == nil && (first || offset%(8*blockSize) == 0) {
			binary.BigEndian.PutUint64(block, uint64(offset))
			_, err = disk.WriteAt(block, offset)
		}
		if err != nil {
			return 0, err
		}
		slowest = max(slowest, time.Since(start))
	}
	return slowest, disk.Sync()
}

// checkBlock reads a block, which must begin with its offset.
func checkBlock(disk *os.File, block []byte, offset int64) error {
	if _, err := disk.ReadAt(block, offset); err != nil {
		return err
	}
	if found := int64(binary.BigEndian.Uint64(block)); found != offset {
		return fmt.Errorf("the block at %d begins with %d", offset, found)
	}
	return nil
}
