package allinone

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"roost/test/e2e"
)

// till is a VM on the LAN that boots only with UEFI. It runs test/guest, which keeps a record on its disk.
type till struct {
	*e2e.Site
	sales int // in its record
}

// writeDisk writes a disk with one EFI system partition. The guest keeps its data before that, where a GPT would be.
func (t *till) writeDisk(ctx context.Context) error {
	const sector, start, size = 512, 1 << 20, 128 << 20
	path, driver, err := t.PowerButtonDriver(ctx)
	if err != nil {
		return err
	}
	program, err := t.MinimalUKI(ctx, "./test/guest", path, driver)
	if err != nil {
		return err
	}
	mbr := make([]byte, sector)
	entry := mbr[446:]
	entry[4] = 0xef
	binary.LittleEndian.PutUint32(entry[8:], start/sector)
	binary.LittleEndian.PutUint32(entry[12:], (size-start)/sector)
	mbr[510] = 0x55
	mbr[511] = 0xaa
	disk := t.Path("till.raw")
	loader := t.Path("till.efi")
	if err := os.WriteFile(disk, mbr, 0o644); err != nil {
		return err
	}
	if err := os.WriteFile(loader, program, 0o644); err != nil {
		return err
	}
	if err := os.Truncate(disk, size); err != nil {
		return err
	}
	const script = `mformat -i "$1" -T "$3" ::; mmd -i "$1" ::EFI ::EFI/BOOT; mcopy -i "$1" "$2" ::EFI/BOOT/BOOTX64.EFI`
	partition := fmt.Sprint(disk, "@@", start)
	return e2e.Tool(ctx, "sh", "-ec", script, "sh", partition, loader, fmt.Sprint((size-start)/sector))
}

func (t *till) create(ctx context.Context) error {
	t.AllowIdle(10 * time.Minute) // the compiler is silent
	if err := t.writeDisk(ctx); err != nil {
		return err
	}
	return t.Roost(ctx, "vm", "import", t.Path("till.raw"), "--name", "till", "--firmware", "uefi", "--tpm",
		"--disk-bus", "virtio", "--nic-model", "virtio", "--cpus", "1", "--memory", "512M")
}

var tillAddress = regexp.MustCompile(`guest: I am \S+ at ([0-9.]+),`)

// send waits until the guest has booted, sends it a line, and returns its record.
func (t *till) send(ctx context.Context, line string) (record string, err error) {
	err = t.Poll(ctx, 5*time.Second, func() error {
		var log strings.Builder
		cmd := t.Command(ctx, "vm", "console", "till", "--log")
		cmd.Stdout = &log
		cmd.Stderr = &log
		err := t.Run(cmd)
		found := tillAddress.FindStringSubmatch(log.String())
		if found == nil {
			return errors.Join(err, fmt.Errorf("the guest's log ends with %q", log.String()[max(0, log.Len()-500):]))
		}
		conn, err := t.Dial(ctx, "tcp", found[1]+":81")
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if _, err := fmt.Fprintln(conn, line); err != nil {
			return err
		}
		response, err := bufio.NewReader(conn).ReadString('\n')
		_, record, _ = strings.Cut(strings.TrimSpace(response), " ") // after the boot ID
		return err
	})
	return record, err
}

func (t *till) record() string { return fmt.Sprint(t.sales, " sales") }

func (t *till) write(ctx context.Context) error {
	t.sales++
	_, err := t.send(ctx, "write "+t.record())
	return err
}

func (t *till) check(ctx context.Context) error {
	record, err := t.send(ctx, "read")
	if err == nil && record != t.record() {
		err = fmt.Errorf("the guest has the record %q, want %q", record, t.record())
	}
	return err
}
