package control

import (
	"context"
	"crypto/rand"
	"path/filepath"

	"roost/appliance/backup"
	"roost/appliance/backup/dump"
	"roost/appliance/manager/service"
	"roost/appliance/server"
)

func (c *Config) dumpDir() string { return filepath.Join(c.Dir, "openstack") }

// newDumps returns the manager of the dumps of OpenStack's databases.
func (c *Control) newDumps() *dump.Manager {
	return dump.New(dump.Config{
		Dir: c.config.dumpDir(), Store: c.store, Site: c.configs.Components, Order: service.OrderRestore,
		Backup: func(ctx context.Context) error { return c.backups.Create(ctx, "before OpenStack was restored") },
	})
}

func (c *Control) dumpModule() module {
	return module{routes: server.DumpRoutes(c.dumps, c.backups), topic: c.dumps.Topic(), run: c.dumps.Run}
}

// stageSeedDump stages the dump in a seed's backup, and returns the ID of its restore, or "" if there is none.
//
// A failure does not prevent the restore of the site. That of OpenStack then fails, and names the next step.
func (c *Config) stageSeedDump(from *backup.Backup) (id string) {
	if !from.Seed || from.OpenStack == nil {
		return ""
	}
	id = rand.Text()
	content, err := c.backups(nil, nil, nil).Dump(from, "")
	if err == nil {
		err = dump.Seed(c.dumpDir(), id, from.OpenStack.Time, content)
	}
	if err != nil {
		c.Log.Warn("cannot stage the dump of OpenStack's databases", "error", err)
	}
	return id
}
