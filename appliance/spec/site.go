package spec

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// SiteConfig is what the hosts of a site have in common. The [Config] of each host is derived from it and from what
// differs there.
type SiteConfig struct {
	Schema         int      `json:"schema"` // 1
	Revision       int64    `json:"revision,omitempty"`
	DNS            []string `json:"dns,omitempty"`
	NTP            []string `json:"ntp,omitempty"`
	Hosts          []string `json:"hosts,omitempty"`          // "address name…" lines for /etc/hosts
	AuthorizedKeys []string `json:"authorizedKeys,omitempty"` // of the user admin

	Components
	Resources

	Backup *BackupTarget `json:"backup,omitempty"` // no host has it; the controller sends backups there

	// Addresses, with prefix length, at which the site is reached whichever controller is active: that one holds them
	// beside its own, in the same network. At most one of IPv4 and one of IPv6.
	Addresses []string `json:"addresses,omitempty"`

	Alarms Alarms `json:"alarms,omitempty"` // how the site judges kinds of alarms
}

// SiteRevision is the site's configuration as one change left it. The newest one holds.
type SiteRevision struct {
	Schema   int         `json:"schema"` // 1
	Revision int64       `json:"revision"`
	Time     time.Time   `json:"time"`
	By       string      `json:"by"`               // operator/NAME or manager/config
	Note     string      `json:"note,omitempty"`   // where it comes from, when nobody wrote it
	Config   *SiteConfig `json:"config,omitempty"` // left out of lists
}

// Difference is what one host has differently from its site, and how the host's configuration was derived last.
type Difference struct {
	Schema int             `json:"schema"` // 1
	Site   int64           `json:"site"`   // revision of the site's configuration that the host's was derived from
	Patch  json.RawMessage `json:"patch"`  // over the site's configuration; a JSON merge patch (RFC 7386)
	// SHA-256 of the result; a record with another one was written by somebody else
	Derived string `json:"derived"`
}

// Shared returns the part of a host's configuration that hosts of a site have in common.
func (c *Config) Shared() *SiteConfig {
	return &SiteConfig{
		Schema: 1, Revision: c.Revision, DNS: c.DNS, NTP: c.NTP, Hosts: c.Hosts, AuthorizedKeys: c.AuthorizedKeys,
		Components: c.Components, Resources: c.Resources, Addresses: c.SiteAddresses, Alarms: c.Alarms,
	}
}

// Host returns the configuration of a host on which nothing differs. It has no name yet.
func (s *SiteConfig) Host() *Config {
	return &Config{
		Schema: 1, DNS: s.DNS, NTP: s.NTP, Hosts: s.Hosts, AuthorizedKeys: s.AuthorizedKeys,
		Components: s.Components, Resources: s.Resources, Alarms: s.Alarms,
	}
}

// Validate checks all that can be checked without the hosts.
func (s *SiteConfig) Validate() error {
	return errors.Join(s.Host().Validate(), s.Backup.validate(), validateSiteAddresses(s.Addresses))
}

// Public returns the configuration without its passwords.
func (s *SiteConfig) Public() *SiteConfig {
	out := *s
	out.Components, out.Backup = s.Host().Public().Components, s.Backup.public()
	return &out
}

// KeepPasswords returns the configuration with the passwords that it leaves out as another one has them.
func (s *SiteConfig) KeepPasswords(have *SiteConfig) (*SiteConfig, error) {
	kept, err := s.Host().KeepPasswords(have.Host())
	if err != nil {
		return nil, err
	}
	out := *s
	out.Components = kept.Components
	out.Backup, err = s.Backup.keepPassword(have.Backup)
	return &out, err
}

// RevisionID returns the id of a revision of the site's configuration. Ids sort by revision.
func RevisionID(revision int64) string { return fmt.Sprintf("%016d", revision) }
