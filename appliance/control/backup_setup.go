package control

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os/exec"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/backup/data"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// backupSetup implements [server.BackupSetup]. It joins the site's configuration and both kinds of backups.
type backupSetup struct{ *Control }

// SetUp tests a location from this controller, and only then stores both targets below it.
func (c backupSetup) SetUp(ctx context.Context, by store.Actor, in *api.BackupSetup) (*api.BackupTargets, error) {
	var have, want *spec.SiteConfig
	err := c.store.View(ctx, func(tx *store.Tx) (err error) {
		have, want, err = c.propose(tx, in)
		return err
	})
	if err != nil {
		return nil, err
	}
	if _, err := c.configs.PlanSite(ctx, want); err != nil { // nothing is sent to an invalid target
		return nil, err
	}
	found, err := c.test(ctx, have.Backup, want.Backup)
	if err != nil {
		return nil, &api.Problem{Kind: api.Invalid, Detail: api.Sanitize(err.Error(), 600), Hint: "nothing was stored"}
	}
	if _, err := c.configs.ChangeSite(ctx, by, want); err != nil {
		return nil, err
	}
	out := &api.BackupTargets{Site: want.Backup.Place(), Notes: found.Notes}
	if want.Backup.Data == nil {
		out.Notes = append(out.Notes, "The site's release cannot back up data; its recipe needs the part backup.yaml.")
		return out, nil
	}
	out.Data = want.Backup.Data.Target().Place()
	out.LockDays = want.Backup.Data.LockDays
	out.Lockable = found.Unlockable == ""
	if !out.Lockable {
		out.Notes = append(out.Notes, "Whoever controls a controller can delete these backups: "+found.Unlockable+".")
	}
	out.Notes = append(out.Notes, proxyNotes(want)...)
	return out, nil
}

// propose returns the site's configuration, and that with the new targets and their passwords.
func (c backupSetup) propose(tx *store.Tx, in *api.BackupSetup) (have, want *spec.SiteConfig, err error) {
	site := c.configs.Site(tx)
	if site == nil {
		return nil, nil, api.Conflict.Errorf("cannot set backups up: the site has no configuration yet")
	}
	if err := c.checkBackups(tx); err != nil {
		return nil, nil, err
	}
	have = site.Config
	want = new(*site.Config)
	if d := have.DataBackup(); d != nil && d.ReadOnly {
		return nil, nil, api.Conflict.Errorf("cannot set backups up: backup.data has the setting readOnly, as in a " +
			"drill, and the backups belong to the running site; if this is the real site, remove the setting first")
	}
	want.Backup, err = have.Backup.SectionAt(&in.Location)
	if err != nil {
		return nil, nil, api.Invalid.Wrap(err)
	}
	if in.LockDays != nil {
		want.Backup.Data.LockDays = *in.LockDays
	}
	if _, err := exec.LookPath("backupd"); err != nil && have.DataBackup() == nil {
		want.Backup.Data = nil // each run would fail
	}
	if places := have.Backup.Abandoned(want.Backup); len(places) > 0 && !in.Replace {
		return nil, nil, &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot set backups up: the site sends them to " + strings.Join(places, " and "),
			Hint:   "confirm that the new location replaces that",
		}
	}
	if err := data.CheckOutside(tx, want); err != nil {
		return nil, nil, api.Invalid.Errorf("cannot use %s: %v; choose a service outside the site",
			in.Location.Place(), err)
	}
	want.Revision = site.Revision // a change during the test is a conflict
	return have, want, nil
}

// test probes the targets of a section.
func (c backupSetup) test(ctx context.Context, have, want *spec.BackupTarget) (*backup.Findings, error) {
	found, err := c.backups.Probe(ctx, want)
	if err != nil {
		return nil, err
	}
	target := want.Data.Target()
	if want.Data != nil && want.Data.LockDays > 0 && found.Unlockable != "" {
		return nil, fmt.Errorf("cannot lock the backups in %s: %s; fix that, or set the days of the lock to 0",
			target.Place(), found.Unlockable)
	}
	if found.Occupant == "" || have != nil && have.Data != nil && have.Data.Target().Place() == target.Place() {
		return found, nil
	}
	if err := c.data.CheckOwner(ctx, target); err != nil {
		return nil, fmt.Errorf("cannot use %s: it contains %.80q, but no backups of this site (%w); give each site an "+
			"empty location of its own", target.Place(), found.Occupant, err)
	}
	found.Notes = append(found.Notes, "The location has earlier backups of this site, which it continues.")
	return found, nil
}

// proxyNotes names the host that a proxy must allow for Amazon S3. The client of backupd derives it from the region.
func proxyNotes(site *spec.SiteConfig) []string {
	bucket := site.Backup.S3
	if site.Proxy == nil || bucket == nil {
		return nil
	}
	endpoint, _ := url.Parse(bucket.Endpoint) // it has been validated
	if !strings.HasSuffix(endpoint.Hostname(), ".amazonaws.com") {
		return nil
	}
	host := "s3.dualstack." + cmp.Or(bucket.Region, "us-east-1") + ".amazonaws.com"
	return []string{"Backups of data connect to " + host + " and its subdomains; allow these at the proxy."}
}
