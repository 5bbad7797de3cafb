package uki

import (
	"bytes"
	"debug/pe"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// SBATLevel lists the lowest generation of each component that shim starts, as CSV (shim's SBAT.md).
type SBATLevel string

// Level returns the level that the shim stores in the firmware when it first runs. That cannot be undone.
func (s *Shim) Level() (SBATLevel, error) {
	// The section has a format version, and then the offsets of the automatic and the latest level (sbat_var.S).
	data := readSection(s.Program, ".sbatlevel")
	le := binary.LittleEndian
	if len(data) < 12 || le.Uint32(data) != 0 || int64(le.Uint32(data[4:])) >= int64(len(data)-4) {
		return "", errors.New("cannot read the SBAT level of shim: its format is unknown")
	}
	level, _, _ := strings.Cut(string(data[4:][le.Uint32(data[4:]):]), "\x00")
	return SBATLevel(level), nil
}

// Check returns an error if the level revokes a program.
func (l SBATLevel) Check(program []byte) error {
	for have := range strings.Lines(string(readSection(program, sectionSBAT))) {
		component, generation := parseSBAT(have)
		for want := range strings.Lines(string(l)) {
			if name, lowest := parseSBAT(want); name == component && generation < lowest {
				return fmt.Errorf("%s has generation %d, and %d is required", component, generation, lowest)
			}
		}
	}
	return nil
}

func parseSBAT(line string) (component string, generation int) {
	component, rest, _ := strings.Cut(strings.Trim(line, "\x00\r\n"), ",")
	number, _, _ := strings.Cut(rest, ",")
	generation, _ = strconv.Atoi(number) // shim also reads a malformed number as 0
	return component, generation
}

// readSection returns a section of a PE file, or nil. Unlike parseHeader, it resolves the long names that shim has.
func readSection(program []byte, name string) []byte {
	f, err := pe.NewFile(bytes.NewReader(program))
	if err != nil || f.Section(name) == nil {
		return nil
	}
	s := f.Section(name)
	data, err := s.Data()
	if err != nil {
		return nil
	}
	return data[:min(s.VirtualSize, uint32(len(data)))]
}
