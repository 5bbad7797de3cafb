package vm

import (
	"encoding/json"
	"fmt"
	"slices"
)

// saved is a decoded [definition], with the other files of its backup. One of release 0.4 has only the server, the
// ports, the volumes, the image and the names.
type saved struct {
	Server       savedServer
	Ports        []savedPort
	Volumes      map[string]savedVolume
	Image        map[string]any
	Names        map[string]string
	Groups       map[string]savedGroup `json:"securityGroups"`
	Attachments  []savedAttachment     `json:"volumeAttachments"`
	Interfaces   []savedAttachment     `json:"interfaceAttachments"`
	KeyPair      keyPair
	OtherProject bool

	domain    *domain // nil if the backup has none
	variables []byte  // UEFI variables, compressed; nil if the backup has none
}

// savedServer has the fields of a server that a restore keeps.
type savedServer struct {
	server
	Hostname               string `json:"OS-EXT-SRV-ATTR:hostname"`
	UserData               string `json:"OS-EXT-SRV-ATTR:user_data"`
	DiskConfig             string `json:"OS-DCF:diskConfig"`
	AccessIPv4, AccessIPv6 string
	Zone                   string   `json:"pinned_availability_zone"`
	Groups                 []string `json:"server_groups"`
	Addresses              map[string][]struct {
		Address string `json:"addr"`
		Type    string `json:"OS-EXT-IPS:type"`
		MAC     string `json:"OS-EXT-IPS-MAC:mac_addr"`
	}
	Volumes []struct {
		ID     string
		Delete bool `json:"delete_on_termination"`
	} `json:"os-extended-volumes:volumes_attached"`
}

// savedVolume has the fields of a volume that a restore keeps.
type savedVolume struct {
	volume
	Name, Description string
	Type              string `json:"volume_type"`
	Bootable          string // true or false
}

// savedPort has the fields of a port that a restore keeps.
type savedPort struct {
	port
	Name    string
	Secured bool     `json:"port_security_enabled"`
	Groups  []string `json:"security_groups"`
	Enabled *bool    `json:"admin_state_up"`
	Type    string   `json:"binding:vnic_type"`
	Pairs   []object `json:"allowed_address_pairs"`
	DHCP    []object `json:"extra_dhcp_opts"`
}

// savedGroup is a security group.
type savedGroup struct {
	Name, Description string
	Stateful          *bool
	Rules             []object `json:"security_group_rules"`
}

// savedAttachment has the tag by which the guest's metadata identifies a volume or a port.
type savedAttachment struct {
	Volume string `json:"volumeId"`
	Port   string `json:"port_id"`
	Tag    string
}

// parseSaved decodes a definition, and the files of [DescriptiveFiles] that its backup has.
func parseSaved(definition []byte, files map[string][]byte) (s saved, err error) {
	if err := json.Unmarshal(definition, &s); err != nil {
		return s, fmt.Errorf("cannot read its definition: %w", err)
	}
	s.variables = files[variablesFile]
	if text := files[domainFile]; text != nil {
		s.domain, err = parseDomain(text)
	}
	return s, err
}

// tagOf returns the tag of the volume or the port with an ID, which may be empty.
func (s *saved) tagOf(id string) string {
	for _, a := range slices.Concat(s.Attachments, s.Interfaces) {
		if id != "" && (a.Volume == id || a.Port == id) {
			return a.Tag
		}
	}
	return ""
}

// keeps reports whether a volume was to outlast the VM.
func (s *savedServer) keeps(volume string) bool {
	for _, v := range s.Volumes {
		if v.ID == volume {
			return !v.Delete
		}
	}
	return false
}

// floatingIP returns the floating IP of the port with a MAC address, or "".
func (s *savedServer) floatingIP(mac string) string {
	for _, addresses := range s.Addresses {
		for _, a := range addresses {
			if a.MAC == mac && a.Type == "floating" {
				return a.Address
			}
		}
	}
	return ""
}
