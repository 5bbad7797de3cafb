package emulator

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
)

// Opcodes of x86.
const (
	opJump   = 0xe9 // followed by an offset of 32 bits
	opReturn = 0xc3
)

// fixNestedUEFI patches a bug in the unpacked QEMU that is still present in version 11.1. If a KVM guest of an emulated
// VM writes CR8 while an interrupt is pending, helper_write_crN calls cpu_interrupt without the global lock, and QEMU
// aborts. OVMF writes CR8 in every interrupt handler.
//
// The call is removed. KVM requests interrupts with the highest priority, so VMRUN has already raised this one. A
// version that takes the lock must release it afterwards, so it has no tail call, and is left unchanged.
func fixNestedUEFI(path string) error {
	program, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	at, err := findTailCall(program, "helper_write_crN", "cpu_interrupt")
	if err != nil || at < 0 {
		return err
	}
	program[at] = opReturn
	return os.WriteFile(path, program, 0o755)
}

// findTailCall returns the file offset of the jump from one exported function to another, or -1.
func findTailCall(program []byte, from, to string) (int, error) {
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return 0, fmt.Errorf("cannot read the program: %w", err)
	}
	symbols, err := file.DynamicSymbols()
	if err != nil {
		return 0, fmt.Errorf("cannot read the program's symbols: %w", err)
	}
	i := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == from })
	j := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == to })
	if i < 0 || j < 0 {
		return -1, nil
	}
	caller, section := symbols[i], file.Sections[symbols[i].Section]
	for address := caller.Value; address+5 <= caller.Value+caller.Size; address++ {
		jump := binary.LittleEndian.AppendUint32([]byte{opJump}, uint32(symbols[j].Value-(address+5)))
		if at := address - section.Addr + section.Offset; bytes.HasPrefix(program[at:], jump) {
			return int(at), nil
		}
	}
	return -1, nil
}
