package spec

import (
	"maps"
	"slices"
)

// SavesData reports whether the site makes backups of data.
func (s *SiteConfig) SavesData() bool { return s.DataBackup() != nil && !s.DataBackup().ReadOnly }

// DataOwners names the parts of the site that can have users' data, such as Kubernetes.
func (s *SiteConfig) DataOwners() (owners []string) {
	if s.Kubernetes != nil {
		owners = append(owners, "Kubernetes")
	}
	if s.OpenStack != nil {
		owners = append(owners, "OpenStack")
	}
	if s.Ceph != nil {
		owners = append(owners, "Ceph")
	}
	hasVolume := func(group Service) bool { return group.Volume != "" }
	if slices.ContainsFunc(slices.Collect(maps.Values(s.Services)), hasVolume) {
		owners = append(owners, "service groups")
	}
	return owners
}
