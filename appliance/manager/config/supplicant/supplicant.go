// Package supplicant runs wpa_supplicant for each NIC that authenticates by IEEE 802.1X, and reads its state.
//
// The daemon starts the units, because only it can resolve a selector to a NIC. They keep running while it restarts.
// All their files are volatile, and only root and the unit can read them.
package supplicant

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/spec"
)

// Paths relative to the root.
const (
	program = "usr/sbin/wpa_supplicant"
	runDir  = "run/roost/8021x" // has a directory for each NIC
)

// Unit returns the name of a NIC's unit.
func Unit(nic string) string { return name(nic) + ".service" }

// name is also that of the directory in /run with the control socket, and of the nftables table.
func name(nic string) string { return "roost-8021x-" + nic }

// Supplicants are those of one machine.
type Supplicants struct {
	Root    string
	Machine component.Machine
}

// Apply reconciles the supplicants with valid links, which are keyed by the kernel's names of their NICs. It restarts
// only those whose settings differ.
func (s Supplicants) Apply(ctx context.Context, links map[string]*spec.Link) error {
	var errs []error
	entries, _ := os.ReadDir(filepath.Join(s.Root, runDir)) // it may not exist
	for _, e := range entries {
		if links[e.Name()] == nil {
			errs = append(errs, s.remove(ctx, e.Name()))
		}
	}
	for nic, link := range links {
		errs = append(errs, s.start(ctx, nic, link))
	}
	return errors.Join(errs...)
}

func (s Supplicants) start(ctx context.Context, nic string, link *spec.Link) error {
	if !linux.Exists(filepath.Join(s.Root, program)) {
		return errors.New("this release has no 802.1X supplicant; update the host to one with roost:parts/8021x.yaml")
	}
	unit, files := render(nic, link)
	for _, f := range append(files, unit.File()) {
		if err := f.Write(s.Root); err != nil {
			return err
		}
	}
	if component.Runs(ctx, s.Machine, s.Root, unit, "active", "activating") == nil {
		return nil
	}
	return s.Machine.StartUnit(ctx, unit.Name)
}

// remove deletes the NIC's directory last, because it marks the removal as due.
func (s Supplicants) remove(ctx context.Context, nic string) error {
	if err := s.Machine.StopUnit(ctx, Unit(nic)); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(s.Root, component.UnitDir, Unit(nic))); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(s.Root, runDir, nic))
}

// State returns the value of [api.Link].Auth for a NIC. It is empty if no supplicant responds.
func State(root, nic string) string {
	socket := filepath.Join(root, "run", name(nic), nic)
	conn, err := net.DialUnix("unixgram", &net.UnixAddr{Name: "@" + rand.Text()}, &net.UnixAddr{Name: socket})
	if err != nil {
		return ""
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Second))
	buffer, n := make([]byte, 4096), 0
	if _, err = conn.Write([]byte("STATUS")); err == nil {
		n, err = conn.Read(buffer)
	}
	switch status := string(buffer[:n]); {
	case err != nil:
		return ""
	case strings.Contains(status, "\nsuppPortStatus=Authorized\n"): // also during a reauthentication
		return api.AuthSucceeded
	case strings.Contains(status, "\nEAP state=FAILURE\n"):
		return api.AuthFailed
	}
	return api.AuthPending
}
