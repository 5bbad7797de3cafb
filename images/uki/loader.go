package uki

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
)

// FeatureShim is the feature of a release whose loader carries a shim.
const FeatureShim = "shim"

// Sections of a boot loader that carry its shim.
const (
	sectionShim        = ".shim"
	sectionMokManager  = ".mokmgr"
	sectionCertificate = ".mok"
)

// Shim holds the files that start a loader on firmware that trusts only Microsoft's keys.
//
// They travel as sections of the loader, so one digest identifies the entire chain, and deltas cover it. Released
// versions reject a manifest with further layers, and install such a loader as a plain one.
type Shim struct {
	Program     []byte // signed by Microsoft
	MokManager  []byte // signed by the distribution
	Certificate []byte // certificate that signs the loader, in DER, for enrollment as a machine owner key (MOK)
}

// AttachShim returns an unsigned copy of systemd-boot that carries a shim.
func AttachShim(loader []byte, shim Shim) ([]byte, error) {
	h, err := parseHeader(int64(len(loader)), func(n int) ([]byte, error) { return loader[:n], nil })
	if err != nil {
		return nil, fmt.Errorf("cannot attach shim to the boot loader: %w", err)
	}
	if len(shim.Program) == 0 || len(shim.MokManager) == 0 || len(shim.Certificate) == 0 {
		return nil, errors.New("cannot attach shim to the boot loader: one of its files is empty")
	}
	w := &writer{header: *h, out: bytes.Clone(h.raw)}
	w.sections = nil
	for _, s := range h.sections {
		w.keep(s, loader[s.Offset:s.Offset+s.Size])
	}
	w.add(sectionShim, shim.Program)
	w.add(sectionMokManager, shim.MokManager)
	w.add(sectionCertificate, shim.Certificate)
	return w.finish()
}

// ShimOf returns the shim that a loader carries, or nil.
func ShimOf(loader []byte) *Shim {
	read := func(name string) []byte { return readSection(loader, name) }
	program := read(sectionShim)
	if len(program) == 0 {
		return nil
	}
	return &Shim{program, read(sectionMokManager), read(sectionCertificate)}
}

// LoaderInfo returns the name and version that systemd-boot reports in the variable of that name, or "".
func LoaderInfo(loader []byte) string {
	_, info, _ := strings.Cut(string(readSection(loader, ".sdmagic")), "LoaderInfo: ")
	info, _, _ = strings.Cut(info, " ####")
	return info
}

// LoaderVersion describes a loader and its shim, as in "systemd-boot 257.13, shim 16.1".
func LoaderVersion(loader []byte) string {
	shim := ShimOf(loader)
	if shim == nil {
		return LoaderInfo(loader)
	}
	_, version, _ := strings.Cut(string(readSection(shim.Program, ".data.ident")), "$Version:")
	version, _, _ = strings.Cut(version, " $")
	return LoaderInfo(loader) + ", shim" + version
}
