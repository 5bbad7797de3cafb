package control

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/backup/kit"
	"roost/appliance/store"
	"roost/appliance/trust"
)

var errNoTarget error = &api.Problem{
	Kind: api.Conflict, Detail: "cannot create a recovery kit: the site has no target for its backups",
	Hint: "run roost backup setup",
}

// CreateKit returns a recovery kit for the present targets, however they were configured.
func (c backupSetup) CreateKit(ctx context.Context, by store.Actor) (*api.RecoveryKit, error) {
	password, err := c.backupPassword(ctx)
	if err != nil {
		return nil, err
	}
	var file []byte
	_, err = c.store.Update(ctx, func(tx *store.Tx) error {
		section := c.configs.BackupTarget(tx)
		if section == nil {
			return errNoTarget
		}
		site, err := c.siteFile(tx)
		if err != nil {
			return err
		}
		k := kit.Kit{Created: tx.Now(), Site: *site, Retired: trust.Retired(tx), Backup: *section}
		if section.Data != nil {
			k.Password = password
		}
		backup.RecordKit(tx, by, section, c.config.Authority.Fingerprint())
		file, err = k.Seal(c.config.Authority)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &api.RecoveryKit{Site: c.config.Authority.Site(), File: string(file)}, nil
}

// siteFile returns the site file that would install this controller as the first one.
func (c backupSetup) siteFile(tx *store.Tx) (*trust.SiteFile, error) {
	site := store.Sites().Get(tx, "site")
	self := store.Hosts().Get(tx, c.config.Self.ID)
	config := store.Configs().Get(tx, c.config.Self.ID)
	if site == nil || self == nil || config == nil {
		return nil, api.Conflict.Errorf("cannot create a recovery kit: the site has no record of this controller yet")
	}
	file := &trust.SiteFile{
		Name: site.Name, Controller: c.config.Registry, Root: site.Root, Config: *config.WithoutAccounts(),
		First: trust.Selector{
			MAC: cmp.Or(self.BootMAC, append(self.MACs, "")[0]), Name: self.Name,
			Personality: string(self.Personality), Disk: self.Disk,
		},
	}
	file.Config.Revision = 0
	for _, key := range slices.Sorted(maps.Keys(site.Operators)) {
		name, rights, _ := trust.OperatorOf(site, key)
		if !rights.IsLimited() { // a site file has no limits; the backup has these operators
			file.Operators = append(file.Operators, trust.Operator{Name: name, Key: key, Role: rights.Role})
		}
	}
	return file, nil
}
