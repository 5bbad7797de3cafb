// Package linux provides access to the running machine: its boot record, systemd units, journal and reboots.
//
// It is the control plane's interface to the operating system. Each consumer declares an interface with the few
// methods that it needs, and [Machine] implements them all. Processes are supervised by systemd, which this package
// calls over D-Bus.
//
// Rejected: running systemctl (its output is meant for humans, and each call costs a process); a custom reboot
// sequence (systemd stops services in order and syncs; reboot(2) is only the last resort).
package linux

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// Machine is the machine whose file system is at Root, which is / except in tests.
type Machine struct {
	Root string
	Bus  *Bus // optional
}

func (m Machine) path(elem ...string) string {
	return filepath.Join(append([]string{"/", m.Root}, elem...)...)
}

// Boot describes the current boot, as the initrd recorded it in /run/roost/boot.json. It is informational and must not
// be used for authorization.
type Boot struct {
	Origin   string `json:"origin"` // disk, network, iso or container
	RootHash string `json:"rootHash"`
	Trial    bool   `json:"trial"`
	// Began and Ended are the start times of the initrd's program and of systemd, in ms since the kernel started.
	Began      int64          `json:"began"`
	Ended      int64          `json:"ended"`
	Disk       string         `json:"disk"`
	Interface  string         `json:"interface"`
	MAC        string         `json:"mac"`
	Address    string         `json:"address"` // address with prefix length
	BootServer string         `json:"bootServer"`
	Release    images.Digest  `json:"release"`
	Site       *BootSite      `json:"site"`
	Hardware   *api.Inventory `json:"hardware"` // the hardware that the lab assigned to a container

	State string `json:"state"` // device of the state partition
	// Sealed is the reason why the TPM did not open that partition. /var is then in memory, until an admin has sent
	// the recovery key.
	Sealed string `json:"sealed"`
	// The partition is sealed because of the TPM, and not of its header or the release.
	Refused      bool   `json:"refused"`
	UsedTPM      bool   `json:"usedTPM"`      // the initrd has shown that it can use the TPM
	TPMError     string `json:"tpmError"`     // why it has not
	ConvertError string `json:"convertError"` // why the requested conversion of the partition did not start
	Reset        bool   `json:"reset"`        // the disks must be erased; /var is in memory
}

// BootSite is the site that a machine has found.
type BootSite struct {
	Name          string        `json:"name"`
	Controller    string        `json:"controller"`
	CAFingerprint images.Digest `json:"caFingerprint"`
}

// Boot reads the record of the current boot.
func (m Machine) Boot() (*Boot, error) {
	b, err := os.ReadFile(m.path("run/roost/boot.json"))
	if err != nil {
		return nil, fmt.Errorf("cannot read record of this boot: %w", err)
	}
	return parseBoot(b)
}

func parseBoot(b []byte) (*Boot, error) {
	boot := &Boot{}
	if err := json.Unmarshal(b, boot); err != nil {
		return nil, fmt.Errorf("cannot read record of this boot: %w", err)
	}
	switch boot.Origin {
	case "disk", "network", "iso", "container":
	default:
		return nil, fmt.Errorf("cannot read record of this boot: origin %q is none of disk, network, iso, container", boot.Origin)
	}
	return boot, nil
}

// Image identifies the running release.
type Image struct {
	Name    string         `json:"name"` // recipe name
	Version images.Version `json:"version"`
}

func (i Image) String() string { return i.Name + " " + string(i.Version) }

// Image reads the release stamp that the builder put into the running image.
func (m Machine) Image() (i Image, err error) {
	b, err := os.ReadFile(m.path("usr/lib/roost/release.json"))
	if err == nil {
		err = json.Unmarshal(b, &i)
	}
	if err != nil {
		return Image{}, fmt.Errorf("cannot read the image's stamp: %w", err)
	}
	return i, nil
}

// BootID returns the kernel's boot ID in the journal's format: 32 hexadecimal digits.
func (m Machine) BootID() (string, error) {
	b, err := os.ReadFile(m.path("proc/sys/kernel/random/boot_id"))
	if err != nil {
		return "", fmt.Errorf("cannot read boot id: %w", err)
	}
	return strings.ReplaceAll(strings.TrimSpace(string(b)), "-", ""), nil
}

// Uptime returns the time since process 1 started. The kernel's uptime would be wrong in a container.
func (m Machine) Uptime() (time.Duration, error) {
	b, err := os.ReadFile(m.path("proc/uptime"))
	if err != nil {
		return 0, fmt.Errorf("cannot read uptime: %w", err)
	}
	first, _, _ := strings.Cut(string(b), " ")
	seconds, err := strconv.ParseFloat(first, 64)
	if err != nil {
		return 0, fmt.Errorf("cannot read uptime: %w", err)
	}
	since, err := m.initStart()
	if err != nil {
		return 0, fmt.Errorf("cannot read uptime: %w", err)
	}
	return time.Duration(seconds*float64(time.Second)) - since, nil
}

// initStart returns the start time of process 1, relative to the kernel's start.
func (m Machine) initStart() (time.Duration, error) {
	process, err := m.process(1)
	if err != nil {
		return 0, err
	}
	stat, err := process.Stat()
	const tick = 10 * time.Millisecond // USER_HZ is 100 on all supported architectures
	return time.Duration(stat.Starttime) * tick, err
}

// SecureBoot returns the firmware's Secure Boot state: enabled, disabled, setup or unsupported.
func (m Machine) SecureBoot() string {
	const global = "8be4df61-93ca-11d2-aa0d-00e098032b8c"
	variable := func(name string) (byte, bool) {
		b, err := os.ReadFile(m.path("sys/firmware/efi/efivars", name+"-"+global))
		if err != nil || len(b) != 5 { // four bytes of attributes and one of value
			return 0, false
		}
		return b[4], true
	}
	secure, ok := variable("SecureBoot")
	setup, _ := variable("SetupMode")
	switch {
	case !ok:
		return "unsupported"
	case setup == 1:
		return "setup"
	case secure == 1:
		return "enabled"
	}
	return "disabled"
}

// Pstore returns the kernel's crash records by path. It reads both the archive of systemd-pstore and /sys/fs/pstore.
func (m Machine) Pstore() (map[string]string, error) {
	out := map[string]string{}
	for _, pattern := range []string{
		"var/lib/systemd/pstore/*/dmesg.txt", "var/lib/systemd/pstore/*/*/dmesg.txt", "var/lib/systemd/pstore/dmesg-*",
		"sys/fs/pstore/dmesg-*",
	} {
		found, err := filepath.Glob(m.path(pattern))
		if err != nil {
			return nil, fmt.Errorf("cannot list crash records: %w", err)
		}
		for _, file := range found {
			b, err := os.ReadFile(file)
			if err == nil && len(bytes.TrimSpace(b)) > 0 && len(out) < 64 {
				out[strings.TrimPrefix(file, m.path())] = tail(string(b), 16<<10)
			}
		}
	}
	return out, nil
}

// tail returns the last complete lines of text that fit into n bytes.
func tail(text string, n int) string {
	if len(text) <= n {
		return text
	}
	text = text[len(text)-n:]
	if _, rest, ok := strings.Cut(text, "\n"); ok {
		return rest
	}
	return text
}
