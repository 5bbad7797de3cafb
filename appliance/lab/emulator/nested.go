package emulator

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
)

// Opcodes of x86.
const (
	opJump   = 0xe9 // followed by an offset of 32 bits
	opReturn = 0xc3
)

// fixNested patches two bugs of the unpacked QEMU that hit an emulated VM with KVM guests. It is idempotent.
//
// If a guest writes CR8 while an interrupt is pending, helper_write_crN calls cpu_interrupt without the global lock,
// and QEMU aborts, still in version 11.1. OVMF writes CR8 in every interrupt handler. The call is removed: KVM requests
// interrupts with the highest priority, so VMRUN has already raised this one. A version that takes the lock must
// release it afterwards, so it has no tail call, and is left unchanged.
//
// Whenever any CPU restores its FPU state, cpu_clear_ignne rewrites hflags2 of the first CPU without a lock. That can
// undo the switch of nested paging in a VM entry or exit, and the VM's kernel panics with a corrupted stack. The
// function is emptied: only MS-DOS sets the bit that it clears.
func fixNested(path string) (err error) {
	program, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	all, err := readFunctions(program)
	if err != nil {
		return err
	}
	tailCall := all["helper_write_crN"].findJump(program, all["cpu_interrupt"])
	for _, at := range []uint64{tailCall, all["cpu_clear_ignne"].offset} {
		if at != 0 && program[at] != opReturn {
			err = errors.Join(err, writeReturn(path, at))
		}
	}
	return err
}

// writeReturn writes in place, because truncating the program would crash running VMs.
func writeReturn(path string, at uint64) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("cannot patch QEMU: %w", err)
	}
	_, err = file.WriteAt([]byte{opReturn}, int64(at))
	return errors.Join(err, file.Close())
}

// function is the place of an exported function in the program's file.
type function struct{ offset, size uint64 }

func readFunctions(program []byte) (map[string]function, error) {
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return nil, fmt.Errorf("cannot read the program: %w", err)
	}
	symbols, err := file.DynamicSymbols()
	if err != nil {
		return nil, fmt.Errorf("cannot read the program's symbols: %w", err)
	}
	all := map[string]function{}
	text := file.Section(".text")
	for _, s := range symbols {
		if int(s.Section) < len(file.Sections) && file.Sections[s.Section] == text {
			all[s.Name] = function{s.Value - text.Addr + text.Offset, s.Size}
		}
	}
	return all, nil
}

// findJump returns the file offset of the jump from f to another function, or 0.
func (f function) findJump(program []byte, to function) uint64 {
	for at := f.offset; at+5 <= f.offset+f.size; at++ {
		if bytes.HasPrefix(program[at:], binary.LittleEndian.AppendUint32([]byte{opJump}, uint32(to.offset-(at+5)))) {
			return at
		}
	}
	return 0
}
