package trust

import (
	"cmp"
	"crypto/ecdsa"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/images"
)

// SiteFile is the public description of a new site. roost site init writes it as site.yaml, and the seed reads it to
// install the first controller. It contains no secrets and can be kept in version control.
type SiteFile struct {
	// Schema is the version of the format, 2. In a file without it, omitted fields of config.network keep the meanings
	// of the release that wrote the file.
	Schema int `json:"schema,omitempty" example:"2"`
	// Name is the name of the site: up to 63 of a-z, 0-9 and inner hyphens.
	Name string `json:"name" example:"harbor"`
	// Controller is the API URL of the first controller. With static addresses in config, it must use one of them.
	Controller string `json:"controller" example:"https://10.77.0.2:7443"`
	// Root is the site's root CA certificate (PEM), as written by roost site init.
	Root string `json:"root"`
	// Operators are the initial operators. At least one is required.
	Operators []Operator `json:"operators"`
	// First selects the machine that becomes the first controller. Every given mac, serial and fingerprint must match.
	First Selector `json:"first"`
	// Config is the host configuration of the first controller. It also becomes the initial site configuration.
	Config spec.Config `json:"config" required:"false"`
}

// siteSchema is the format of site files that have netplan's defaults without the marker networkDefaults.
const siteSchema = 2

// Operator is a user of the API.
type Operator struct {
	// Name is the operator's name.
	Name string `json:"name" example:"ann"`
	// Key is the fingerprint of the public key in the operator's certificate, as sha256:HEX.
	Key images.Digest `json:"key"`
	// Role is the operator's role.
	Role string `json:"role" enum:"admin,operator,reader" example:"admin"`
}

// Selector selects the one machine that the seed approves automatically.
type Selector struct {
	// MAC is the MAC address of one of the machine's NICs.
	MAC string `json:"mac,omitempty" example:"52:54:00:12:34:56"`
	// Serial is the machine's serial number.
	Serial string `json:"serial,omitempty" example:"CZ2049001"`
	// Fingerprint is the fingerprint of the node key, which the machine shows on its console, as sha256:HEX.
	Fingerprint images.Digest `json:"fingerprint,omitempty"`
	// Any selects the first machine that boots, if mac, serial and fingerprint are all empty. Use it only in labs.
	Any bool `json:"any,omitempty"`
	// Name is the host name to assign.
	Name string `json:"name,omitempty" default:"controller-0" example:"edge-0"`
	// Personality is the personality to assign.
	Personality string `json:"personality,omitempty" enum:"controller,all-in-one" default:"controller"`
	// Disk is the disk to install to. If empty, the installer selects one.
	Disk string `json:"disk,omitempty" example:"/dev/nvme0n1"`
	// Wipe allows erasing an installation disk that contains data.
	Wipe bool `json:"wipe,omitempty"`
	// Address is the controller's address with prefix length, if config has no interfaces and no network. The NIC with
	// mac gets it, or else the one that roost site install selects.
	Address string `json:"address,omitempty" example:"10.77.0.2/24"`
	// Gateway is the default gateway that belongs to address.
	Gateway string `json:"gateway,omitempty" example:"10.77.0.1"`
}

// IsEmpty reports whether the selector names no machine.
func (s *Selector) IsEmpty() bool {
	return s.MAC == "" && s.Serial == "" && s.Fingerprint == "" && !s.Any
}

// Matches reports whether the machine is the selected one.
func (s *Selector) Matches(h *api.Host) bool {
	if s.MAC == "" && s.Serial == "" && s.Fingerprint == "" {
		return s.Any
	}
	mac, _ := net.ParseMAC(s.MAC) // validated, or empty
	return (s.MAC == "" || slices.Contains(h.MACs, mac.String())) &&
		(s.Serial == "" || s.Serial == h.Serial) &&
		(s.Fingerprint == "" || s.Fingerprint == h.Fingerprint)
}

// ParseSite parses site.yaml. Unknown fields are errors, so that a misspelled selector does not match every machine.
func ParseSite(text []byte) (*SiteFile, error) {
	out := &SiteFile{}
	if err := document.Read(text, out); err != nil {
		return nil, fmt.Errorf("cannot read site file: %w", err)
	}
	switch out.Schema {
	case 0: // it has the marker, or else the legacy meanings
	case siteSchema:
		out.Config.NetworkDefaults = cmp.Or(out.Config.NetworkDefaults, spec.NetplanDefaults)
	default:
		return nil, fmt.Errorf("cannot read site file: it has schema %d, want %d; use the roost that wrote it",
			out.Schema, siteSchema)
	}
	out.trimKeys()
	out.Schema = siteSchema
	out.Config = *out.Config.WithNetplanDefaults()
	return out, document.Locate(text, out.validate())
}

// trimKeys removes white space around SSH keys, such as the carriage return of Windows.
func (f *SiteFile) trimKeys() {
	for i, key := range f.Config.AuthorizedKeys {
		f.Config.AuthorizedKeys[i] = strings.TrimSpace(key)
	}
}

func (f *SiteFile) checkName() error {
	if f.Name == "" || spec.CheckName(f.Name) != nil {
		return fmt.Errorf("cannot use site name %q: want a-z, 0-9 and inner hyphens, at most 63", f.Name)
	}
	return nil
}

// checkAddresses refuses network and broadcast addresses, which no machine can have. A /31 has neither (RFC 3021).
func (f *SiteFile) checkAddresses() error {
	for _, i := range f.Config.Interfaces {
		for _, text := range i.Addresses {
			p, err := netip.ParsePrefix(text)
			if err != nil || !p.Addr().Is4() || p.Bits() > 30 {
				continue
			}
			four := p.Addr().As4()
			host := binary.BigEndian.Uint32(four[:]) & (1<<(32-p.Bits()) - 1)
			if kind := map[uint32]string{0: "network", 1<<(32-p.Bits()) - 1: "broadcast"}[host]; kind != "" {
				return fmt.Errorf("cannot use address %s: it is the %s address of %s; give the machine another one",
					p.Addr(), kind, p.Masked())
			}
		}
	}
	return nil
}

// Bind returns a copy of the file in which the NIC with a MAC address has first.address, unless config has links.
func (f *SiteFile) Bind(mac string) (*SiteFile, error) {
	out := *f
	out.First.MAC = mac
	return &out, out.validate()
}

// anyMAC stands for the NIC of a machine that has not booted yet.
const anyMAC = "02:00:5e:00:53:01"

func nameNIC(text string) string {
	return strings.ReplaceAll(text, "interface "+anyMAC, "the first controller")
}

// useAddress moves first.address to the NIC with first.mac. Without that, it only validates the address.
func (f *SiteFile) useAddress() error {
	s := &f.First
	if s.Address == "" || len(f.Config.Interfaces) > 0 || !f.Config.Network.IsEmpty() {
		return nil
	}
	if s.MAC == "" {
		own, _ := netip.ParseAddrPort(strings.TrimPrefix(f.Controller, "https://"))
		if p, err := netip.ParsePrefix(s.Address); err == nil && own.IsValid() && own.Addr() != p.Addr() {
			return fmt.Errorf("cannot use site file of %s: controller and first.address must have the same address", f.Name)
		}
		if _, err := f.Bind(anyMAC); err != nil {
			return errors.New(nameNIC(err.Error()))
		}
		return nil
	}
	f.Config.Interfaces = []spec.Interface{{MAC: s.MAC, Addresses: []string{s.Address}, Gateway: s.Gateway}}
	s.Address = ""
	s.Gateway = ""
	f.Config.Provisioning = s.MAC
	if api.Personality(s.Personality).RunsWorkloads() {
		f.Config.Network = nil
		f.Config.BridgeLAN(nil, nil)
	}
	return nil
}

func (f *SiteFile) validate() error {
	if err := f.useAddress(); err != nil {
		return err
	}
	if err := errors.Join(f.checkName(), f.checkAddresses()); err != nil {
		return err
	}
	if u, err := url.Parse(f.Controller); err != nil || u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("cannot use controller address %q: want https://ADDRESS:%d", f.Controller, api.Port)
	}
	certs, err := certificate.ParseChain([]byte(f.Root))
	if err != nil || len(certs) != 1 {
		return fmt.Errorf("cannot use root of site %s: want one PEM certificate", f.Name)
	}
	if len(f.Operators) == 0 {
		return fmt.Errorf("cannot use site file of %s: it names no operator", f.Name)
	}
	for _, o := range f.Operators {
		if _, err := images.ParseDigest(string(o.Key)); err != nil {
			return fmt.Errorf("cannot use operator %q: %w", o.Name, err)
		}
		if !slices.Contains([]string{"admin", "operator", "reader"}, o.Role) {
			return fmt.Errorf("cannot use operator %q: role %q is not admin, operator or reader", o.Name, o.Role)
		}
	}
	if err := cmp.Or(f.assignAddresses(), f.Config.Validate()); err != nil {
		return fmt.Errorf("cannot use site file of %s: %w", f.Name, err)
	}
	if p := f.Config.Proxy; p != nil && p.Username != "" {
		return fmt.Errorf("cannot use site file of %s: it is public; set the proxy's username %q and its password "+
			"with roost site config, once the first controller runs", f.Name, p.Username)
	}
	if f.Config.UPS.HasAccount() {
		return fmt.Errorf("cannot use site file of %s: it is public; set ups and its password with roost site config, "+
			"once the first controller runs", f.Name)
	}
	if len(f.Config.Network.Auths()) > 0 {
		return fmt.Errorf("cannot use site file of %s: it is public; set auth of a NIC with roost host config, "+
			"once the first controller runs", f.Name)
	}
	if k := f.Config.Kubernetes; k != nil {
		for _, r := range k.Registries {
			if r.Username != "" {
				return fmt.Errorf("cannot use site file of %s: it is public; give %s its username and password with "+
					"roost host config, once the first controller runs", f.Name, r.Name)
			}
		}
	}
	if err := f.checkController(); err != nil {
		return err
	}
	s := f.First
	if _, err := net.ParseMAC(s.MAC); s.MAC != "" && err != nil {
		return fmt.Errorf("cannot use site file of %s: first: %q is not a MAC address", f.Name, s.MAC)
	}
	if s.IsEmpty() && s.Address == "" {
		return fmt.Errorf("cannot use site file of %s: first names no machine; give its mac, serial or fingerprint, "+
			"or any: true", f.Name)
	}
	if s.Personality != "" && !api.Personality(s.Personality).RunsControlPlane() {
		return fmt.Errorf("cannot use site file of %s: the first machine must be controller or all-in-one, not %q",
			f.Name, s.Personality)
	}
	return nil
}

// assignAddresses gives the first controller the address of its URL, and one from the pool of each other subnet.
func (f *SiteFile) assignAddresses() error {
	if f.Config.Network.IsEmpty() {
		f.Config.Network = nil
	}
	u, err := url.Parse(f.Controller)
	if err = cmp.Or(err, f.Config.Network.Validate()); err != nil {
		return err
	}
	own, _ := netip.ParseAddr(u.Hostname())
	if err := f.Config.AssignAddresses(true, []netip.Addr{own}, func(netip.Addr) bool { return false }); err != nil {
		return err
	}
	if address, found := f.Config.RoleAddress(spec.RoleManagement); found && own.IsValid() && address != own {
		return fmt.Errorf("the controller's address is %s; want its address in the management subnet, %s", own, address)
	}
	return nil
}

// checkController checks that the controller's URL uses one of its configured addresses.
func (f *SiteFile) checkController() error {
	u, err := url.Parse(f.Controller)
	if err != nil {
		return err
	}
	_, name := netip.ParseAddr(u.Hostname())
	dynamic := len(f.Config.AllLinks()) == 0 ||
		slices.ContainsFunc(f.Config.Flat().Interfaces, func(i spec.Interface) bool { return i.DHCP })
	if name != nil || dynamic || f.Config.Has(u.Hostname()) {
		return nil
	}
	return fmt.Errorf("cannot use site file of %s: the controller's address is %s, which none of its interfaces has "+
		"(config)", f.Name, u.Hostname())
}

// Problems is [spec.Config.Problems] for a valid site file. In addition, the controller's address must be reachable,
// because its network has no trial.
func (f *SiteFile) Problems() []string {
	if bound, err := f.Bind(cmp.Or(f.First.MAC, anyMAC)); err == nil && f.First.Address != "" {
		f = bound
	}
	u, _ := url.Parse(f.Controller)
	own, _ := netip.ParseAddr(u.Hostname())
	config := f.Config
	if own.IsLoopback() { // a site for trying out the commands has no NIC
		config.Interfaces = nil
	}
	problems := config.Problems()
	links := config.Links()
	for _, link := range links {
		for _, p := range link.Prefixes() {
			if p.Addr() == own && !p.IsSingleIP() && !links.HasNIC(link) && len(problems) == 0 {
				problems = append(problems, fmt.Sprintf("cannot use %s: it has the controller's address %s, but no "+
					"NIC; move the address to a NIC, or to a bond, VLAN or bridge on one", link.Field, own))
			}
		}
	}
	for i := range problems {
		problems[i] = nameNIC(problems[i])
	}
	return problems
}

// Encode writes site.yaml.
func (f *SiteFile) Encode() ([]byte, error) {
	file := *f
	file.Schema = siteSchema
	file.Config = *f.Config.WithNetplanDefaults()
	file.Config.NetworkDefaults = "" // only stored configurations need the marker
	b, err := json.Marshal(&file)
	if err != nil {
		return nil, fmt.Errorf("cannot write site file: %w", err)
	}
	var tree yaml.Node // keeps the order of the fields, which a map would lose
	if err := yaml.Unmarshal(b, &tree); err != nil {
		return nil, fmt.Errorf("cannot write site file: %w", err)
	}
	block(&tree)
	out, err := yaml.Marshal(&tree)
	if err != nil {
		return nil, fmt.Errorf("cannot write site file: %w", err)
	}
	return out, nil
}

// block converts JSON's flow style to YAML's block style.
func block(node *yaml.Node) {
	node.Style &^= yaml.FlowStyle | yaml.DoubleQuotedStyle
	if node.Kind == yaml.ScalarNode && strings.Contains(node.Value, "\n") {
		node.Style = yaml.LiteralStyle
	}
	for _, child := range node.Content {
		block(child)
	}
}

// Secrets are the keys that `roost site init` generates and only the operator keeps.
type Secrets struct {
	RootKey             []byte // PEM
	OperatorKey         []byte // PEM
	OperatorCertificate string // PEM
}

// NewSite generates the keys and certificates of a site. It sets Root in file, and adds the first admin under the
// given name.
func NewSite(file *SiteFile, operator string, now time.Time) (*Secrets, error) {
	file.trimKeys()
	if err := file.checkName(); err != nil { // the certificates contain it
		return nil, err
	}
	rootKey, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	root, err := NewRoot(file.Name, rootKey, now)
	if err != nil {
		return nil, err
	}
	operatorKey, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	certificate, err := root.Operator(operatorKey.Public(), operator, now)
	if err != nil {
		return nil, err
	}
	file.Schema = siteSchema
	file.Root = root.RootPEM()
	file.Operators = []Operator{{Name: operator, Key: Fingerprint(operatorKey.Public()), Role: "admin"}}
	if err := file.validate(); err != nil {
		return nil, err
	}
	secrets := &Secrets{OperatorCertificate: certificate}
	for _, pair := range []struct {
		to  *[]byte
		key *ecdsa.PrivateKey
	}{{&secrets.RootKey, rootKey}, {&secrets.OperatorKey, operatorKey}} {
		*pair.to, err = EncodeKey(pair.key)
		if err != nil {
			return nil, err
		}
	}
	return secrets, nil
}

// RootFingerprint returns the SHA-256 of a PEM root certificate's DER, by which machines identify the site.
func RootFingerprint(root string) (images.Digest, error) {
	certs, err := certificate.ParseChain([]byte(root))
	if err != nil || len(certs) != 1 {
		return "", fmt.Errorf("cannot use root certificate: want one in PEM")
	}
	return images.DigestOf(certs[0].Raw), nil
}
