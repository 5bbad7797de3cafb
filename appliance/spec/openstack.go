package spec

import (
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
)

// OpenStack is the cloud of a site: controllers run its control plane, hosts that carry loads run virtual machines.
// What the maps name is made and kept as they say; whatever else people make through the APIs stays as it is.
type OpenStack struct {
	Region string `json:"region,omitempty"` // RegionOne when empty
	// by name, with quotas by the names of the openstack command: cores, ram, instances, networks …
	Projects map[string]map[string]int `json:"projects,omitempty"`
	Flavors  map[string]cloudFlavor    `json:"flavors,omitempty"`  // by name; tiny to large when nil
	Networks map[string]CloudNetwork   `json:"networks,omitempty"` // by name, shared by all projects
	Images   map[string]cloudImage     `json:"images,omitempty"`   // by name, public
	Routers  map[string]cloudRouter    `json:"routers,omitempty"`  // by name
	// Physical says by name of a physical network which interface of the host leads there: its MAC address, or empty
	// for a switch that leads nowhere else. The interface is the network's alone.
	Physical map[string]string `json:"physical,omitempty"`
}

// cloudFlavor is a size of virtual machines.
type cloudFlavor struct {
	CPUs   int `json:"cpus"`
	Memory int `json:"memory"` // MiB
	Disk   int `json:"disk"`   // GiB
}

// CloudNetwork is a network of virtual machines with one subnet.
type CloudNetwork struct {
	Subnet  string `json:"subnet"`            // CIDR
	Gateway string `json:"gateway,omitempty"` // the subnet's first address when empty
	// addresses that are the cloud's to give: first-last; all of the subnet when empty
	Range    string   `json:"range,omitempty"`
	DNS      []string `json:"dns,omitempty"`      // name servers handed out
	Physical string   `json:"physical,omitempty"` // name of the physical network that it is on; an overlay when empty
	VLAN     int      `json:"vlan,omitempty"`     // on the physical network; untagged when 0
	External bool     `json:"external,omitempty"` // routers may lead to it
}

// cloudRouter leads between networks of the document, and out of the cloud. What else people lead over it stays.
type cloudRouter struct {
	// the external network that it leads to, whose addresses can be given to machines as floating ones
	External string   `json:"external,omitempty"`
	Networks []string `json:"networks,omitempty"` // whose machines it serves
}

// cloudImage is a disk image that virtual machines start from.
type cloudImage struct {
	URL    string `json:"url"`              // http, https, or file on the controller
	SHA256 string `json:"sha256"`           // of the file, 64 hexadecimal digits
	Format string `json:"format,omitempty"` // qcow2 when empty, or raw
}

// AdminOnly names an image that next adds from a file of the controller; empty if there is none. Images are public, and
// the file could be the controller's key. Either configuration may be nil.
func (o *OpenStack) AdminOnly(next *OpenStack) string {
	if next == nil {
		return ""
	}
	for name, i := range next.Images {
		if u, err := url.Parse(i.URL); err == nil && u.Scheme == "file" && (o == nil || o.Images[name].URL != i.URL) {
			return "openstack.images." + name + " to a file of the controller"
		}
	}
	return ""
}

// Defaults returns the settings with empty fields filled in.
func (o OpenStack) Defaults() OpenStack {
	if o.Region == "" {
		o.Region = "RegionOne"
	}
	if o.Flavors == nil {
		o.Flavors = map[string]cloudFlavor{
			"tiny": {1, 512, 1}, "small": {1, 2048, 20}, "medium": {2, 4096, 40}, "large": {4, 8192, 80},
		}
	}
	return o
}

// Validate checks what can be checked without the cloud, on a host with these interfaces.
func (o OpenStack) Validate(interfaces []Interface) error {
	o = o.Defaults()
	plain := regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	names := []string{o.Region}
	for name, quotas := range o.Projects {
		names = append(names, name)
		for quota, n := range quotas {
			if n < -1 {
				return fmt.Errorf("cannot use quota %s of project %s: %d; want a number, or -1 for no limit",
					quota, name, n)
			}
		}
		if name == "service" {
			return fmt.Errorf("cannot use project %s: it is OpenStack's own", name)
		}
	}
	for name, f := range o.Flavors {
		names = append(names, name)
		if f.CPUs < 1 || f.Memory < 1 || f.Disk < 0 {
			return fmt.Errorf("cannot use flavor %s: want at least one CPU and one MiB of memory", name)
		}
	}
	for name, n := range o.Networks {
		names = append(names, name)
		if err := n.validate(); err != nil {
			return fmt.Errorf("cannot use network %s of OpenStack: %v", name, err)
		}
	}
	for name := range o.Routers {
		names = append(names, name)
	}
	for name, i := range o.Images {
		names = append(names, name)
		u, err := url.Parse(i.URL)
		if err != nil || u.Scheme != "file" && (u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
			return fmt.Errorf("cannot use image %s of OpenStack: want a URL of http, https or file, not %q",
				name, i.URL)
		}
		if sum, err := hex.DecodeString(i.SHA256); err != nil || len(sum) != 32 {
			return fmt.Errorf("cannot use image %s of OpenStack: want its SHA-256 as 64 hexadecimal digits", name)
		}
		if i.Format != "" && i.Format != "qcow2" && i.Format != "raw" {
			return fmt.Errorf("cannot use image %s of OpenStack: format %q is not qcow2 or raw", name, i.Format)
		}
	}
	for _, name := range names {
		if !plain.MatchString(name) {
			return fmt.Errorf("cannot use name %q in OpenStack: want letters, digits, and inner . _ -, at most 63", name)
		}
	}
	if err := o.validatePhysical(interfaces); err != nil {
		return err
	}
	return o.validateRouters()
}

// validatePhysical checks whose interfaces physical networks are given. That a network is on one which is not there is
// for the bring-up to say: a stored configuration has to stay valid.
func (o OpenStack) validatePhysical(interfaces []Interface) error {
	plain := regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,10}$`) // part of the name of a network interface
	taken := map[string]string{}
	for name, mac := range o.Physical {
		if !plain.MatchString(name) {
			return fmt.Errorf("cannot use name %q for a physical network: want letters, digits, and inner _ -, at most 11", name)
		}
		if mac == "" {
			continue
		}
		if _, err := net.ParseMAC(mac); err != nil {
			return fmt.Errorf("cannot lead physical network %s over interface %q: not a MAC address", name, mac)
		}
		if other := taken[strings.ToLower(mac)]; other != "" {
			return fmt.Errorf("cannot lead physical networks %s and %s over one interface, %s: use VLANs on one of them", min(name, other), max(name, other), mac)
		}
		taken[strings.ToLower(mac)] = name
		for _, i := range interfaces {
			if strings.EqualFold(i.MAC, mac) && (i.DHCP || len(i.Addresses) > 0) {
				return fmt.Errorf("cannot lead physical network %s over interface %s: it has the host's own address, and the host would be cut off; name another interface, or none", name, mac)
			}
		}
	}
	return nil
}

func (o OpenStack) validateRouters() error {
	for name, r := range o.Routers {
		if r.External != "" && !o.Networks[r.External].External {
			return fmt.Errorf("cannot use router %s of OpenStack: the document has no external network %q",
				name, r.External)
		}
		for _, network := range r.Networks {
			if _, ok := o.Networks[network]; !ok || network == r.External {
				return fmt.Errorf("cannot use router %s of OpenStack: the document has no network %q for it to serve", name, network)
			}
		}
	}
	return nil
}

func (n CloudNetwork) validate() error {
	subnet, err := netip.ParsePrefix(n.Subnet)
	if err != nil || subnet.Masked() != subnet {
		return fmt.Errorf("subnet %q is not ADDRESS/LENGTH of a network", n.Subnet)
	}
	for _, text := range append([]string{n.Gateway}, n.DNS...) {
		if _, err := netip.ParseAddr(text); err != nil && text != "" {
			return fmt.Errorf("%q is not an address", text)
		}
	}
	if gateway, err := netip.ParseAddr(n.Gateway); err == nil && !subnet.Contains(gateway) {
		return fmt.Errorf("gateway %s is not in %s", gateway, subnet)
	}
	if first, last, err := n.Pool(); n.Range != "" &&
		(err != nil || !subnet.Contains(first) || !subnet.Contains(last) || last.Less(first)) {
		return fmt.Errorf("range %q is not FIRST-LAST of addresses in %s", n.Range, subnet)
	}
	if n.VLAN < 0 || n.VLAN > 4094 || n.VLAN > 0 && n.Physical == "" {
		return fmt.Errorf("VLAN %d needs a physical network and a number up to 4094", n.VLAN)
	}
	return nil
}

// Pool returns the first and the last address of the range.
func (n CloudNetwork) Pool() (first, last netip.Addr, err error) {
	from, to, _ := strings.Cut(n.Range, "-")
	if first, err = netip.ParseAddr(from); err == nil {
		last, err = netip.ParseAddr(to)
	}
	return first, last, err
}
