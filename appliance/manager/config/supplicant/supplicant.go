// Package supplicant runs wpa_supplicant for each NIC that authenticates by IEEE 802.1X, and reads its state.
//
// The daemon starts the units, because only it can resolve a selector to a NIC. They keep running while it restarts.
// All their files are volatile, and only root and the unit can read them.
package supplicant

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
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
	runDir  = "run/roost/8021x" // the directory has a directory for each NIC
)

// sessionFile, in a NIC's directory, has the value of [Supplicants.session] with which the supplicant started.
const sessionFile = "session"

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
// only those whose settings differ, or whose session has ended.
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
	unit, files := render(nic, link, s.session(nic))
	current := true // component.Runs compares times, so it misses a change after the clock was set back
	for _, f := range append(files, unit.File()) {
		current = current && f.Written(s.Root) == nil
		if err := f.Write(s.Root); err != nil {
			return err
		}
	}
	if current && component.Runs(ctx, s.Machine, s.Root, unit, "active", "activating") == nil {
		return nil
	}
	return s.Machine.StartUnit(ctx, unit.Name)
}

// session returns a text that changes when the switch's session with a NIC ends: the carrier or the address changes, or
// the device is created again. wpa_supplicant's wired driver detects none of these. It would remain authenticated, and
// never request another authentication.
func (s Supplicants) session(nic string) (text string) {
	for _, attribute := range []string{"ifindex", "address", "carrier_changes"} {
		value, _ := os.ReadFile(filepath.Join(s.Root, "sys/class/net", nic, attribute)) // the NIC may be gone
		text += string(value)
	}
	return text
}

// remove logs off, so that a trial tests the port as it is without a session. It deletes the NIC's directory last,
// because that marks the removal as due.
func (s Supplicants) remove(ctx context.Context, nic string) error {
	// The next start must restart the supplicant, even if this removal is interrupted.
	if err := os.RemoveAll(filepath.Join(s.Root, runDir, nic, sessionFile)); err != nil {
		return err
	}
	if State(s.Root, nic) == api.AuthSucceeded { // otherwise the switch may have admitted the host by its address
		if _, err := request(s.Root, nic, "LOGOFF"); err != nil {
			return fmt.Errorf("cannot log %s off: %w", nic, err)
		}
	}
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
	switch status, err := request(root, nic, "STATUS"); {
	case err != nil:
		return ""
	case strings.Contains(status, "\nsuppPortStatus=Authorized\n"): // also during a reauthentication
		return api.AuthSucceeded
	case strings.Contains(status, "\nEAP state=FAILURE\n"):
		return api.AuthFailed
	}
	return api.AuthPending
}

// request sends a command to the control socket of a NIC's supplicant, and returns the response.
func request(root, nic, command string) (string, error) {
	socket := filepath.Join(root, "run", name(nic), nic)
	conn, err := net.DialUnix("unixgram", &net.UnixAddr{Name: "@" + rand.Text()}, &net.UnixAddr{Name: socket})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Second))
	buffer := make([]byte, 4096)
	n := 0
	if _, err = conn.Write([]byte(command)); err == nil {
		n, err = conn.Read(buffer)
	}
	return string(buffer[:n]), err
}
