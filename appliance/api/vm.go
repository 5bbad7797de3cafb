package api

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// VMStartOrderKey is the key in the metadata of a server whose value is [VM.StartOrder].
const VMStartOrderKey = "roost:start-order"

// VMs is the virtual machines of a site's default project.
type VMs struct {
	Items []VM `json:"items"` // sorted by name; without disks and snapshots
}

// VM is a virtual machine. It is read from OpenStack for each request, and is not stored.
type VM struct {
	ID   string `json:"id,omitempty"` // UUID of the server in nova; absent in the first steps of its creation
	Name string `json:"name"`         // name; it is unique unless another client of OpenStack has reused it
	// creating, running, stopped, paused, crashed, installing, failed, or another vm_state of nova.
	State   string    `json:"state"`
	Task    string    `json:"task,omitempty"`   // nova's task_state
	Fault   string    `json:"fault,omitempty"`  // why it has failed
	Host    string    `json:"host,omitempty"`   // name of its hypervisor
	Created time.Time `json:"created,omitzero"` // time of its creation

	CPUs   int    `json:"cpus,omitempty"`   // virtual CPUs
	Memory int64  `json:"memory,omitempty"` // memory in bytes
	Image  string `json:"image,omitempty"`  // name of the image or ISO from which Roost created it
	OS     string `json:"os,omitempty"`     // profile with which Roost created it
	TPM    bool   `json:"tpm,omitempty"`    // the VM has an emulated TPM 2.0
	// Position in the order in which VMs start after a power cut, the lowest first; absent if none is set.
	StartOrder *int `json:"startOrder,omitempty"`

	NICs      []VMNIC      `json:"nics,omitempty"`      // network interfaces, the oldest first
	Disks     []VMDisk     `json:"disks,omitempty"`     // disks and CD-ROMs
	Snapshots []VMSnapshot `json:"snapshots,omitempty"` // the oldest first
	Operation *VMOperation `json:"operation,omitempty"` // operation that is in progress
}

// States of a [VM].
const (
	VMCreating   = "creating"
	VMRunning    = "running"
	VMStopped    = "stopped"
	VMInstalling = "installing" // the VM has a local disk, and boots from an ISO until that is removed
	VMFailed     = "failed"
)

// Addresses returns the addresses of all NICs. The floating IP of each comes before its own addresses.
func (v *VM) Addresses() (list []string) {
	for _, nic := range v.NICs {
		if nic.FloatingIP != "" {
			list = append(list, nic.FloatingIP)
		}
		list = append(list, nic.Addresses...)
	}
	return list
}

// VMNIC is a network interface of a VM.
type VMNIC struct {
	ID      string `json:"id"`      // UUID of the port in neutron
	MAC     string `json:"mac"`     // MAC address
	Network string `json:"network"` // name of the network
	// Its IP addresses. On a network with its own DHCP server, they are the last ones that the guest has reported, or
	// else those that the site has leased to it.
	Addresses  []string `json:"addresses,omitempty"`
	FloatingIP string   `json:"floatingIP,omitempty"` // address at which a router forwards to it

	// State of its port in neutron. That of a stopped VM is down.
	Port   string    `json:"port,omitempty" enum:"up,down,disabled,failed"`
	Leases []VMLease `json:"leases,omitempty"` // its current leases, those of IPv4 first
	// Its counters; absent in a list of VMs, and without a current measurement.
	Traffic *VMTraffic `json:"traffic,omitempty"`
	// Why it may not work; absent in a list of VMs, for a VM that is busy or does not run, and without a finding.
	Diagnosis *VMNICDiagnosis `json:"diagnosis,omitempty"`
}

// VMDisk is a disk or CD-ROM of a VM.
type VMDisk struct {
	// Name by which requests select it, such as sdb. The guest may use another.
	Name   string `json:"name"`
	Volume string `json:"volume,omitempty"` // UUID of the volume in cinder; absent if it is no volume
	Size   int64  `json:"size,omitempty"`   // size in bytes
	Root   bool   `json:"root,omitempty"`   // the VM boots from it
	ISO    string `json:"iso,omitempty"`    // name of the image in a CD-ROM
	Keep   bool   `json:"keep,omitempty"`   // the volume remains after its removal from the VM, or the VM's deletion
}

// VMSnapshot is a snapshot of the disks of a VM.
type VMSnapshot struct {
	Name    string    `json:"name"`    // name, which is unique within the VM
	Image   string    `json:"image"`   // UUID of its image in glance
	Created time.Time `json:"created"` // time at which it was taken
}

// VMRequest is a request to create a VM. It has either an image or ISOs.
type VMRequest struct {
	Name  string   `json:"name"`            // up to 63 letters, digits, dots, hyphens and underscores
	Image string   `json:"image,omitempty"` // name or UUID of the image that becomes the root disk
	ISOs  []string `json:"isos,omitempty"`  // names or UUIDs of up to three ISO images; the first is the installer

	CPUs   int   `json:"cpus,omitempty"`   // virtual CPUs; the default is 2
	Memory int64 `json:"memory,omitempty"` // bytes, in whole MiB; the default is 2 GiB, and 4 GiB for Windows
	// Size of the root disk in bytes, in whole GiB. The default is 20 GiB, 64 GiB for Windows, or more for a larger
	// image.
	Disk int64 `json:"disk,omitempty"`
	// Profile of the virtual hardware. The default is linux.
	OS string `json:"os,omitempty" enum:"linux,windows-10,windows-11,windows-2019,windows-2022,windows-2025"`
	// Firmware. The default is that of the image, or else uefi for Windows and bios for Linux.
	Firmware string `json:"firmware,omitempty" enum:"bios,uefi"`
	// Whether to add an emulated TPM 2.0. The profile windows-11 always has one.
	TPM bool `json:"tpm,omitempty"`

	NIC        VMNICRequest `json:"nic,omitzero"`         // its network interface
	SSHKey     string       `json:"sshKey,omitempty"`     // public key for the image's default user
	UserData   []byte       `json:"userData,omitempty"`   // user data for cloud-init; at most 48,000 bytes
	StartOrder *int         `json:"startOrder,omitempty"` // position in the order of starts after a power cut
}

// VMProfiles returns the values of [VMRequest.OS].
func VMProfiles() []string {
	return []string{"linux", "windows-10", "windows-11", "windows-2019", "windows-2022", "windows-2025"}
}

// IsWindows reports whether the request selects a profile for Windows.
func (r *VMRequest) IsWindows() bool { return strings.HasPrefix(r.OS, "windows") }

// MaxUserData is the size limit of a VM's user data in bytes. Nova takes 65,535 in base64.
const MaxUserData = 48000

// Validate checks the request without consulting the site.
func (r *VMRequest) Validate() error {
	switch {
	case (r.Image == "") == (len(r.ISOs) == 0):
		return Invalid.Errorf("it needs either an image or an ISO")
	case len(r.ISOs) > 3:
		return Invalid.Errorf("it can have at most three ISOs")
	case r.Image == "" && (r.SSHKey != "" || len(r.UserData) > 0):
		return Invalid.Errorf("an installer on an ISO reads neither an SSH key nor user data")
	case r.OS != "" && !slices.Contains(VMProfiles(), r.OS):
		return Invalid.Errorf("there is no profile %q; want one of %s", r.OS, strings.Join(VMProfiles(), ", "))
	case r.Firmware != "" && r.Firmware != "bios" && r.Firmware != "uefi":
		return Invalid.Errorf("there is no firmware %q; want bios or uefi", r.Firmware)
	case r.SSHKey != "" && !IsSSHKey(r.SSHKey): // it is not quoted, because it may be a private key
		return Invalid.Errorf("its SSH key must be one public key, such as the content of id_ed25519.pub")
	case len(r.UserData) > MaxUserData:
		return Invalid.Errorf("its user data has %d bytes, and the limit is %d", len(r.UserData), MaxUserData)
	}
	return cmp.Or(ValidateVMName(r.Name), r.NIC.Validate(),
		(&VMResizeRequest{CPUs: r.CPUs, Memory: r.Memory, Disk: r.Disk}).Validate())
}

var (
	vmName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	sshKey = regexp.MustCompile(`^(ssh|ecdsa|sk)-\S+ AAAA[A-Za-z0-9+/=]+( .*)?$`)
)

// IsSSHKey reports whether a text has the form of one public key of OpenSSH.
func IsSSHKey(text string) bool { return sshKey.MatchString(strings.TrimSpace(text)) }

// ValidateVMName checks the name of a new VM or snapshot.
func ValidateVMName(name string) error {
	if !vmName.MatchString(name) {
		return Invalid.Errorf("the name %.80q is invalid; want up to 63 letters, digits, dots, hyphens and "+
			"underscores, beginning with a letter or digit", name)
	}
	return nil
}

// VMNICRequest selects the network of a new NIC. The default is the network lan, or else the only usable one.
type VMNICRequest struct {
	Network string `json:"network,omitempty"` // name or UUID of the network
	VLAN    int    `json:"vlan,omitempty"`    // VLAN ID of the network
}

// Validate checks the request without consulting the site.
func (r *VMNICRequest) Validate() error {
	switch {
	case r.VLAN < 0 || r.VLAN > 4094:
		return Invalid.Errorf("VLAN %d is invalid; want 1 to 4094", r.VLAN)
	case r.VLAN > 0 && r.Network != "":
		return Invalid.Errorf("a NIC takes either a network or a VLAN")
	}
	return nil
}

// VMResizeRequest is a request to resize a VM. Absent sizes remain. A change of CPUs or memory restarts a running VM.
type VMResizeRequest struct {
	CPUs   int    `json:"cpus,omitempty"`   // virtual CPUs
	Memory int64  `json:"memory,omitempty"` // bytes, in whole MiB
	Disk   int64  `json:"disk,omitempty"`   // new size of a disk in bytes, in whole GiB; it cannot shrink
	Device string `json:"device,omitempty"` // name of that disk; the default is the root disk
}

// Validate checks the request without consulting the site.
func (r *VMResizeRequest) Validate() error {
	switch {
	case r.CPUs < 0 || r.CPUs > 1024:
		return Invalid.Errorf("%d CPUs are invalid; want 1 to 1024", r.CPUs)
	case r.Memory != 0 && (r.Memory < 64<<20 || r.Memory%(1<<20) != 0):
		return Invalid.Errorf("its memory must be a whole number of MiB, and at least 64 MiB")
	case r.Disk < 0 || r.Disk%(1<<30) != 0 || r.Disk > 1<<50:
		return Invalid.Errorf("the size of a disk must be a whole number of GiB, and at most 1 PiB")
	case r.Device != "" && r.Disk == 0:
		return Invalid.Errorf("the disk %s needs a new size", r.Device)
	}
	return nil
}

// VMDiskRequest is a request to add an empty disk.
type VMDiskRequest struct {
	Size int64 `json:"size"` // bytes, in whole GiB
}

// VMRestartRequest is a request to restart a VM.
type VMRestartRequest struct {
	Force bool `json:"force,omitempty"` // reset it without a shutdown; this also starts a VM that has failed
}

// VMMigrateRequest is a request to move a VM to another hypervisor.
type VMMigrateRequest struct {
	Host string `json:"host,omitempty"` // name of the target; by default, nova chooses one
}

// VMSnapshotRequest is a request to take a snapshot.
type VMSnapshotRequest struct {
	Name string `json:"name,omitempty"` // name of the snapshot; the default is the current time in UTC
}

// VMLog is the output of a VM on its first serial port.
type VMLog struct {
	Text string `json:"text"` // the last 100 KiB; it comes from the guest, and may contain control characters
}

// colors matches carriage returns and ANSI control sequences, whose escape character nova may have removed.
var colors = regexp.MustCompile(`\r|\x1b\[[0-9;?=!]*[A-Za-z]|\[[0-9;]+m`)

// Plain returns the text without colors and cursor movements. Other control characters remain.
func (l *VMLog) Plain() string { return colors.ReplaceAllString(l.Text, "") }

// VMOperations is the recent operations on VMs.
type VMOperations struct {
	Items []VMOperation `json:"items"` // the oldest first
}

// VMOperation is a change of a VM, which continues after its request has returned.
type VMOperation struct {
	ID string `json:"id"` // ID of the operation
	// The change, as in the audit log: create VM, resize VM, add disk to VM, and so on.
	Action string `json:"action"`
	Name   string `json:"name"`         // name of the VM
	VM     string `json:"vm,omitempty"` // UUID of the VM; a creation has it once it is done
	By     string `json:"by"`           // operator who requested it

	// Progress. An operation fails only after the resources that it created have been removed.
	State   State     `json:"state" enum:"running,done,failed"`
	Step    string    `json:"step,omitempty"`  // current activity
	Error   string    `json:"error,omitempty"` // why it has failed, or is being undone
	Started time.Time `json:"started"`         // time of the request
	Ended   time.Time `json:"ended,omitzero"`  // time at which it ended

	ErrorCode  Code   `json:"errorCode,omitempty"`  // cause of the error, if it has a code
	Cancelable bool   `json:"cancelable,omitempty"` // the current step can be canceled
	PartOf     string `json:"partOf,omitempty"`     // ID of the restore from a backup that makes this change
}

const (
	// VMCreation is the action of an operation that creates a VM.
	VMCreation = "create VM"
	// VMCanceled is the error of an operation that was canceled and undone. Programs decide by [CodeCanceled].
	VMCanceled = "it was canceled" // frozen: release 0.4 compares it
)

// FormatVMSize formats a size of memory or of a disk.
func FormatVMSize(bytes int64) string {
	if bytes > 0 && bytes%(1<<30) == 0 {
		return fmt.Sprintf("%d GiB", bytes>>30)
	}
	return fmt.Sprintf("%d MiB", bytes>>20)
}
