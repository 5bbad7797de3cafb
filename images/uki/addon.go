package uki

import (
	"bytes"
	"debug/pe"
	"encoding/binary"
	"fmt"
)

// addonSBAT is the metadata that shim requires of the files that it loads.
const addonSBAT = "sbat,1,SBAT Version,sbat,1,https://github.com/rhboot/shim/blob/main/SBAT.md\n" +
	"roost-addon,1,Roost,addon,1,https://roost.local/\n"

// Addon makes an unsigned PE add-on that extends the command line of a UKI (systemd-stub(7)). The architecture has
// Debian's name. The stub has the firmware load and verify the file but never starts it. Like any signed program
// it can be started by other means, so its entry point returns at once.
func Addon(architecture, commandLine string) ([]byte, error) {
	machine, ok := map[string]uint16{"amd64": machineAMD64, "arm64": machineARM64}[architecture]
	if !ok {
		return nil, fmt.Errorf("cannot assemble add-on: unknown architecture %q", architecture)
	}
	const headers, directories = 512, 16
	const optional = optSize + 8*directories
	raw := make([]byte, headers)
	_, err := binary.Encode(raw, binary.LittleEndian, struct {
		DOS       [peOffsetAt]byte
		Offset    uint32
		Signature [4]byte
		File      pe.FileHeader
		Optional  pe.OptionalHeader64
	}{
		DOS: [peOffsetAt]byte{'M', 'Z'}, Offset: dosHeader, Signature: [4]byte{'P', 'E'},
		File: pe.FileHeader{
			Machine: machine, SizeOfOptionalHeader: optional,
			Characteristics: pe.IMAGE_FILE_EXECUTABLE_IMAGE | pe.IMAGE_FILE_LARGE_ADDRESS_AWARE,
		},
		Optional: pe.OptionalHeader64{
			Magic: magicPE32Plus, AddressOfEntryPoint: pageSize, BaseOfCode: pageSize, SizeOfCode: headers,
			SectionAlignment: pageSize, FileAlignment: headers, SizeOfHeaders: headers,
			Subsystem: pe.IMAGE_SUBSYSTEM_EFI_APPLICATION, NumberOfRvaAndSizes: directories,
			DllCharacteristics: pe.IMAGE_DLLCHARACTERISTICS_DYNAMIC_BASE | pe.IMAGE_DLLCHARACTERISTICS_NX_COMPAT,
		},
	})
	if err != nil {
		return nil, fmt.Errorf("cannot assemble add-on: %w", err)
	}
	const opt = dosHeader + coffSize
	w := &writer{header: header{raw: raw, coff: dosHeader, opt: opt, table: opt + optional}, out: bytes.Clone(raw)}
	code := make([]byte, headers)
	if machine == machineAMD64 {
		copy(code, "\x31\xc0\xc3") // xor eax, eax; ret
	} else {
		copy(code, "\x00\x00\x80\xd2\xc0\x03\x5f\xd6") // mov x0, #0; ret
	}
	w.keep(section{
		Name: [8]byte{'.', 't', 'e', 'x', 't'}, VirtualAddress: pageSize, VirtualSize: headers, Size: headers,
		Characteristics: pe.IMAGE_SCN_CNT_CODE | pe.IMAGE_SCN_MEM_EXECUTE | pe.IMAGE_SCN_MEM_READ,
	}, code)
	w.add(sectionCommandLine, []byte(commandLine))
	w.add(sectionSBAT, []byte(addonSBAT))
	return w.finish()
}
