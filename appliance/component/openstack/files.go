package openstack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// asked gives a fact or an act the database.
func (b *bringUp) asked(f func(context.Context, Database) error) func(context.Context) error {
	return func(ctx context.Context) error {
		open := b.controller.Open
		if open == nil {
			open = openDatabase
		}
		db, err := open(b.at(database))
		if err != nil {
			return err
		}
		defer db.Close()
		return f(ctx, db)
	}
}

// synced are the schemas that the sync of one makes: nova's makes that of the cell of machines that were placed
// nowhere first.
func (s schema) synced() []string {
	if s.name == "nova" {
		return []string{"nova_cell0", "nova"}
	}
	return []string{s.name}
}

// hasSchema returns a check that a schema has the revision of the image's programs.
func (b *bringUp) hasSchema(s schema) func(context.Context) error {
	return b.asked(func(ctx context.Context, db Database) error {
		want, err := b.headsOf(s.migrations)
		if err != nil {
			return err
		}
		young, err := unfinished(ctx, db)
		if err != nil {
			return err
		}
		for _, name := range s.synced() {
			if slices.Contains(young, name) {
				return fmt.Errorf("the first migration of database %s has not finished yet", name)
			}
			if err := hasRevision(ctx, db, name, want); err != nil {
				return err
			}
		}
		return nil
	})
}

// makeSchema brings a schema's tables to the image's revision. The database does not undo a migration that broke off,
// and one cannot go on where another stopped: it finds its first table there and fails. So what a first sync left half
// made is let go before the next.
func (b *bringUp) makeSchema(s schema) func(context.Context) error {
	return b.asked(func(ctx context.Context, db Database) error {
		want, err := b.headsOf(s.migrations)
		if err != nil {
			return err
		}
		young, err := unfinished(ctx, db)
		if err != nil {
			return err
		}
		for _, name := range s.synced() {
			if !slices.Contains(young, name) || hasRevision(ctx, db, name, want) == nil {
				continue
			}
			if err := b.Machine.StopUnit(ctx, syncOf(s)); err != nil {
				// it may be at work still for a daemon that ended
				return err
			}
			if err := execAll(ctx, db, fmt.Sprintf("DROP DATABASE IF EXISTS `%s`", name),
				fmt.Sprintf("CREATE DATABASE `%s`", name)); err != nil {
				return err
			}
		}
		if err := b.Machine.RunUnit(ctx, syncOf(s)); err != nil {
			return err
		}
		for _, name := range s.synced() {
			if err := hasRevision(ctx, db, name, want); err != nil {
				return err
			}
			if err := db.Exec(ctx, fmt.Sprintf("DELETE FROM roost.unfinished WHERE name = '%s'", name)); err != nil {
				return err
			}
		}
		return nil
	})
}

func (b *bringUp) headsOf(dir string) ([]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if list, ok := b.controller.heads[dir]; ok {
		return list, nil
	}
	list, err := heads(os.DirFS(b.at(filepath.Join(modules, dir))))
	if err != nil {
		return nil, err
	}
	if b.controller.heads == nil {
		b.controller.heads = map[string][]string{}
	}
	b.controller.heads[dir] = list
	return list, nil
}

// hasCells returns nil if nova has its two cells: one for machines that were never scheduled, and one for all others.
func (b *bringUp) hasCells(ctx context.Context) error {
	return b.asked(func(ctx context.Context, db Database) error {
		names, err := db.Query(ctx, "SELECT name FROM nova_api.cell_mappings")
		if err != nil {
			return err
		}
		for _, name := range []string{"cell0", "cell1"} {
			if !slices.Contains(names, name) {
				return fmt.Errorf("nova has no %s yet", name)
			}
		}
		return nil
	})(ctx)
}

// hasAdministrator asks keystone's tables for a user admin who has a role. Whether the password is the site's shows at
// the first token.
func (b *bringUp) hasAdministrator(ctx context.Context) error {
	return b.asked(func(ctx context.Context, db Database) error {
		names, err := db.Query(ctx, "SELECT l.name FROM keystone.local_user l JOIN keystone.assignment a ON a.actor_id = l.user_id JOIN keystone.endpoint e WHERE l.name = 'admin'")
		if err == nil && len(names) == 0 {
			err = errors.New("keystone has no administrator yet")
		}
		return err
	})(ctx)
}

// everything is a plan with all that a plan may have.
func everything() plan { return plan{ceph: &storage{}} }
