package openstack

import (
	"context"
	"fmt"
	"strings"

	"roost/test/e2e"
)

// ledgerSector returns a boot sector that writes the number of every 33rd sector into that sector, four times a second.
// On the first serial port, it prints "+" after each write, and "=" for a sector that already has its number.
func ledgerSector() []byte {
	sector := bootSector()
	copy(sector, []byte{
		0x31, 0xc0, 0x8e, 0xd8, 0xfb, // xor ax, ax; mov ds, ax; sti
		0x66, 0x83, 0x06, 0x88, 0x7c, 33, // next: add dword [lba], 33
		0xb4, 0x42, 0xe8, 0x2e, 0x00, // mov ah, read; call disk
		0x66, 0x8b, 0x0e, 0x88, 0x7c, 0x66, 0x39, 0x0e, 0x00, 0x7e, // mov ecx, [lba]; cmp [buffer], ecx
		0xb3, '=', 0x74, 0x11, // mov bl, '='; je print
		0x66, 0x89, 0x0e, 0x00, 0x7e, 0xb8, 0x00, 0x43, 0xe8, 0x15, 0x00, // mov [buffer], ecx; mov ah, write; call disk
		0xf4, 0xf4, 0xf4, 0xf4, 0xb3, '+', // wait for four ticks; mov bl, '+'
		0xba, 0xfd, 0x03, 0xec, 0xa8, 0x20, 0x74, 0xfb, // print: wait until the transmitter is empty
		0xb2, 0xf8, 0x88, 0xd8, 0xee, 0xeb, 0xc7, // mov dl, data register; mov al, bl; out dx, al; jmp next
		0xbe, 0x80, 0x7c, 0xb2, 0x80, 0xcd, 0x13, 0x72, 0xfe, 0xc3, // disk: mov si, packet; int 13h; jc $; ret
	})
	copy(sector[0x80:], []byte{16, 0, 1, 0, 0x00, 0x7e}) // packet: one sector at the buffer; lba follows
	return sector
}

// ledger is the VM that runs [ledgerSector].
type ledger struct {
	*site
	before, after int // records that it had written at the start and at the end of the last backup
}

func (l *ledger) create(ctx context.Context) error {
	if err := l.Upload(ctx, "ledger", string(append(ledgerSector(), make([]byte, 1<<20-512)...))); err != nil {
		return err
	}
	if err := l.openstack(ctx, nil, "image", "create", "--file", e2e.ClientDir+"/ledger", "ledger"); err != nil {
		return err
	}
	if err := l.verbs(ctx, "create ledger --image ledger"+smallVM); err != nil {
		return err
	}
	return l.awaitLog(ctx, "ledger", "+++\n")
}

func (l *ledger) backUp(ctx context.Context) error {
	count := func(records *int) func(context.Context) error {
		return func(ctx context.Context) error {
			log, err := l.serialLog(ctx, "ledger")
			*records = strings.Count(log, "+")
			return err
		}
	}
	return inOrder(ctx, count(&l.before), l.BackUpData, count(&l.after))
}

// check demands the disk as it was at one instant during the backup.
func (l *ledger) check(ctx context.Context) error {
	if err := l.awaitLog(ctx, "ledger", strings.Repeat("+", 50)+"\n"); err != nil {
		return err
	}
	log, err := l.serialLog(ctx, "ledger")
	found := strings.Count(log, "=")
	l.Figure("records of the guest: before the backup, restored, after it",
		fmt.Sprint(l.before, ", ", found, ", ", l.after))
	if err == nil && (found < l.before || found >= l.after || strings.Contains(log, "+=")) {
		err = fmt.Errorf("it finds %d records, want %d to %d without a gap: %s", found, l.before, l.after, log)
	}
	return err
}
