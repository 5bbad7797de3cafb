package setup

import (
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

// Settings bind a medium to a site, a fleet, or both. A published medium has none. All but Key are public.
type Settings struct {
	Schema      int      `json:"schema"` // 1
	Site        string   `json:"site,omitempty"`
	Root        string   `json:"root,omitempty"`        // PEM; the machine accepts grants of no other site
	Controllers []string `json:"controllers,omitempty"` // URLs; if one responds, the machine enrolls there

	// Address of the first controller; used only while no other machine has it.
	Address netip.Prefix `json:"address,omitzero"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
	Config  spec.Config  `json:"config"` // see [NetworkOf]

	Charter *api.SignedDocument `json:"charter,omitempty"` // the machine waits at this fleet's hub
	Key     string              `json:"key,omitempty"`     // private one-time key, PEM
}

// SettingsOf returns the settings for the site of a valid file.
func SettingsOf(file *trust.SiteFile) *Settings {
	s := &Settings{
		Schema: 1, Site: file.Name, Root: file.Root, Controllers: []string{file.Controller},
		Config: *NetworkOf(&file.Config),
	}
	s.Address, s.Gateway = AddressOf(&file.Config, file.Controller)
	if !s.Address.IsValid() {
		s.Address, _ = netip.ParsePrefix(file.First.Address) // both are optional
		s.Gateway, _ = netip.ParseAddr(file.First.Gateway)
	}
	return s
}

// AddressOf returns the static address of a valid configuration that a controller's URL names, with the gateway of its
// link. Either may be invalid.
func AddressOf(c *spec.Config, controller string) (address netip.Prefix, gateway netip.Addr) {
	u, err := url.Parse(controller)
	if err != nil {
		return address, gateway
	}
	for _, i := range c.Flat().Interfaces {
		for _, p := range i.Prefixes() {
			if p.Addr().String() == u.Hostname() {
				gateway, _ = netip.ParseAddr(i.Gateway)
				return p, gateway
			}
		}
	}
	return address, gateway
}

// NetworkOf returns the part of a configuration with which a machine reaches its site and its hub.
func NetworkOf(c *spec.Config) *spec.Config {
	out := &spec.Config{Schema: 1, Hostname: "roost", Interfaces: c.Interfaces, SubnetAddresses: c.SubnetAddresses}
	out.Network = c.Network
	out.NetworkDefaults = c.NetworkDefaults
	out.DNS = c.DNS
	out.SearchDomains = c.SearchDomains
	out.Hosts = c.Hosts
	out.Proxy = c.Proxy
	return out
}

// ParseSettings parses and validates the settings of a medium. text is empty if it has none.
func ParseSettings(text []byte) (*Settings, error) {
	s := &Settings{Schema: 1}
	if len(text) > 0 {
		if err := json.Unmarshal(text, s); err != nil {
			return nil, fmt.Errorf("cannot read the medium's settings: %w", err)
		}
	}
	s.Config = *NetworkOf(&s.Config) // the medium is not signed, so it must not add an SSH key
	if err := s.validate(); err != nil {
		return nil, fmt.Errorf("cannot use the medium's settings: %w", err)
	}
	return s, nil
}

func (s *Settings) validate() error {
	switch {
	case s.Schema != 1:
		return errors.New("they need a newer release")
	case s.Pin() == "" && (s.Root != "" || s.Site != "" || len(s.Controllers) > 0):
		return errors.New("they have no valid root certificate")
	}
	_, err := s.Fleet()
	if err == nil && s.Key != "" {
		_, err = trust.ParseKey([]byte(s.Key))
	}
	return errors.Join(err, s.Config.Validate())
}

// Pin returns the fingerprint of the site's root certificate, or "" if the medium is for any site.
func (s *Settings) Pin() images.Digest {
	pin, _ := trust.RootFingerprint(s.Root)
	return pin
}

// Fleet returns the fleet of the medium, or nil.
func (s *Settings) Fleet() (*charter.Fleet, error) {
	if s.Charter == nil {
		return nil, nil
	}
	return charter.Open(s.Charter.Key, api.FleetDocuments{Charter: s.Charter})
}

// NeedsCode reports whether the medium names no operator, so that the machine demands its [Code].
func (s *Settings) NeedsCode() bool { return s.Root == "" && s.Charter == nil }

const proofKind = "machine key" // frozen: part of the signature

// Proof returns the signature of the medium's one-time key on a public machine key, or nil if it has no such key.
func (s *Settings) Proof(machine string) []byte {
	key, err := trust.ParseKey([]byte(s.Key))
	if err != nil {
		return nil
	}
	proof, _ := ecdsa.SignASN1(rand.Reader, key, trust.Statement(proofKind, []byte(machine))) // the key is valid
	return proof
}

// CheckProof returns an error unless a machine has booted the newest medium of a planned site, and no other machine has
// used that. plan is nil for an installed site.
func CheckProof(plan *api.SitePlan, machine string, proof []byte) error {
	if plan == nil {
		return errors.New("the site is already installed")
	}
	key, err := trust.ReadKey(plan.Key)
	if err != nil || !ecdsa.VerifyASN1(key, trust.Statement(proofKind, []byte(machine)), proof) {
		return errors.New("the machine has not booted the site's newest medium")
	}
	if plan.Machine != "" && plan.Machine != machine {
		return errors.New("another machine has used the site's medium")
	}
	return nil
}
