//go:build linux

package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const recordOffset = 4096

// serveRecords responds to each line on port 81 with the kernel's boot ID and the last record. A line "write RECORD"
// first stores that record durably, and "churn" keeps changing memory for five minutes.
func serveRecords(disk string) error {
	f, err := os.OpenFile(disk, os.O_RDWR|unix.O_SYNC, 0)
	if err != nil {
		return err
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", ":81")
	if err != nil {
		return err
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go respond(conn, f, string(bytes.TrimSpace(boot)))
		}
	}()
	return nil
}

func respond(conn net.Conn, disk *os.File, boot string) {
	defer conn.Close()
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		block := make([]byte, 512)
		access := disk.ReadAt
		if record, found := strings.CutPrefix(lines.Text(), "write "); found {
			copy(block, record)
			access = disk.WriteAt
		}
		if lines.Text() == "churn" {
			go churn()
		}
		if _, err := access(block, recordOffset); err != nil {
			return
		}
		fmt.Fprintf(conn, "%s %s\n", boot, bytes.TrimRight(block, "\x00"))
	}
}

func churn() {
	memory := make([]byte, 64<<20)
	for end := time.Now().Add(5 * time.Minute); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		for page := 0; page < len(memory); page += os.Getpagesize() {
			memory[page] = memory[page]<<1 | 1 // a page of zeros is not copied
		}
	}
}
