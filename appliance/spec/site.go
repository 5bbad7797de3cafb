package spec

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// SiteConfig is the configuration that all hosts of a site share. Each host's configuration is derived from it and from
// the overrides of that host.
type SiteConfig struct {
	// Schema is the version of this format. The site sets it.
	Schema int `json:"schema" required:"false" example:"1"`
	// Revision is set by the site. A file with an outdated revision is refused; one without a revision is accepted.
	Revision int64 `json:"revision,omitempty" example:"42"`

	Shared

	// Services are the service groups to run, by their names in the recipe.
	Services map[string]Service `json:"services,omitzero" title:"Service groups"`
	// Applications are the Helm charts to run, by the names of their releases.
	Applications map[string]Application `json:"applications,omitempty" title:"Applications"`
	// Backup is the destination for off-site copies of the backups. Set one of directory, s3 and smb. Without it,
	// backups stay on the controllers. Only an admin can change it.
	Backup *BackupTarget `json:"backup,omitempty" title:"Backups"`
	// Fencing selects how the site proves that a silent host has stopped. By default it uses BMCs and leases.
	Fencing *Fencing `json:"fencing,omitempty" title:"Fencing"`
	// Updates controls when and how fast hosts are updated.
	Updates *Updates `json:"updates,omitempty" title:"Updates"`
	// Addresses are the site addresses (virtual IPs) with prefix length, at most one for IPv4 and one for IPv6. The
	// active controller holds them, so they must be in the controllers' subnet.
	Addresses []string `json:"addresses,omitempty" title:"Site addresses" example:"[10.77.0.10/24]"`

	unknown unknownSettings
	Partial `json:"-"`
}

// SiteRevision is one revision of the site configuration. The newest is the current one.
type SiteRevision struct {
	Schema   int         `json:"schema"`           // version of this format, 1
	Revision int64       `json:"revision"`         // store revision of the change
	Time     time.Time   `json:"time"`             // time of the change
	By       string      `json:"by"`               // author: operator/NAME or manager/config
	Note     string      `json:"note,omitempty"`   // origin of a revision that an operator did not write
	Config   *SiteConfig `json:"config,omitempty"` // the configuration; omitted in lists

	// Summary of the changed and removed fields, without their values; only in lists.
	Changes string `json:"changes,omitempty"`
}

// Difference records a host's overrides of the site configuration, and the last derivation of its configuration.
type Difference struct {
	Schema  int             `json:"schema"`  // version of this format, 1
	Site    int64           `json:"site"`    // site revision from which the host's configuration was derived
	Patch   json.RawMessage `json:"patch"`   // the overrides, as a JSON merge patch (RFC 7386)
	Derived string          `json:"derived"` // SHA-256 of the result; a mismatch means that another writer changed it
}

// HostRevision is one revision of a host's own settings.
type HostRevision struct {
	Revision int64     `json:"revision"`      // store revision of the change
	Time     time.Time `json:"time,omitzero"` // time of the change; absent if it was not recorded
	By       string    `json:"by"`            // author: operator/NAME or manager/config
	// Origin of a revision that an operator did not write.
	Note string `json:"note,omitempty"`
	// Summary of the changed and removed fields, without their values.
	Changes string `json:"changes,omitempty"`
}

// Site returns the site configuration from which this host's would be derived without overrides.
func (c *Config) Site() *SiteConfig {
	return &SiteConfig{Schema: 1, Revision: c.Revision, Shared: c.Shared, Addresses: c.SiteAddresses}
}

// Host returns the configuration of a host without overrides. It has no hostname yet.
func (s *SiteConfig) Host() *Config { return &Config{Schema: 1, Shared: s.Shared} }

// WithoutInherited returns the configuration without those of its long values that equal the site's. They are valid or
// not whatever else a host has, so one check of the site replaces a check for each host.
func (c *Config) WithoutInherited(site *SiteConfig) *Config {
	out := *c
	if slices.Equal(c.Hosts, site.Hosts) {
		out.Hosts = nil
	}
	if slices.Equal(c.AuthorizedKeys, site.AuthorizedKeys) {
		out.AuthorizedKeys = nil
	}
	if c.CertificateAuthorities == site.CertificateAuthorities {
		out.CertificateAuthorities = ""
	}
	if maps.Equal(c.Sysctl, site.Sysctl) {
		out.Sysctl = nil
	}
	return &out
}

// Validate checks everything that does not depend on the hosts.
func (s *SiteConfig) Validate() error {
	if err := s.ValidateNetwork(); err != nil {
		return err
	}
	_, rate := s.UpdateRate()
	host := cmp.Or(s.Host().Validate(), s.Host().checkPoolUnused(s))
	return errors.Join(host, s.Backup.validate(), s.DataBackup().validate(s.Backup), validateSiteAddresses(s.Addresses),
		s.validateServices(), s.validateApplications(), s.Fencing.validate(), rate)
}

// Public returns the configuration without its passwords, and without unknown settings, which may be secret.
func (s *SiteConfig) Public() *SiteConfig {
	out := *s.Known()
	out.Shared = s.Host().Public().Shared
	out.Backup = s.Backup.public()
	out.Applications = publicApplications(s.Applications)
	return &out
}

// KeepPasswords returns the configuration with omitted passwords taken from have.
func (s *SiteConfig) KeepPasswords(have *SiteConfig) (*SiteConfig, error) {
	kept, err := s.Host().KeepPasswords(have.Host())
	if err != nil {
		return nil, err
	}
	out := *s
	out.Shared = kept.Shared
	out.Applications, err = keepApplicationPasswords(s.Applications, have.Applications)
	if err != nil {
		return nil, err
	}
	out.Backup, err = s.Backup.keepPassword(have.Backup)
	return &out, err
}

// RevisionID returns the store ID of a site revision. IDs sort by revision.
func RevisionID(revision int64) string { return fmt.Sprintf("%016d", revision) }
