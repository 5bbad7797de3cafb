package controlplane

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"roost/appliance/component/openstack/deployment"
)

// withDatabase adapts a function that needs the database to a step's Check or Apply.
func (r *reconciler) withDatabase(f func(context.Context, Database) error) func(context.Context) error {
	return func(ctx context.Context) error {
		open := r.controller.Open
		if open == nil {
			open = openDatabase
		}
		db, err := open(r.Path(databaseSocket))
		if err != nil {
			return err
		}
		defer db.Close()
		return f(ctx, db)
	}
}

// isSynced returns the schemas that this schema's sync migrates. Nova's sync first migrates cell0, which holds
// instances that could not be scheduled.
func isSynced(s deployment.Schema) []string {
	if s.Name == "nova" {
		return []string{"nova_cell0", "nova"}
	}
	return []string{s.Name}
}

// hasSchema returns a check that a schema has the revision of the image's programs.
func (r *reconciler) hasSchema(s deployment.Schema) func(context.Context) error {
	return r.withDatabase(func(ctx context.Context, db Database) error {
		want, err := r.headsOf(s.Migrations)
		if err != nil {
			return err
		}
		incomplete, err := unfinished(ctx, db)
		if err != nil {
			return err
		}
		for _, name := range isSynced(s) {
			if slices.Contains(incomplete, name) {
				return fmt.Errorf("the first migration of database %s has not finished yet", name)
			}
			if err := hasRevision(ctx, db, name, want); err != nil {
				return err
			}
		}
		return nil
	})
}

// migrateSchema migrates a schema to the image's revision. MariaDB does not roll back an interrupted migration, and
// Alembic cannot resume one: it fails on the first table that exists. The remains of an interrupted first sync are
// therefore dropped before the next.
func (r *reconciler) migrateSchema(s deployment.Schema) func(context.Context) error {
	return r.withDatabase(func(ctx context.Context, db Database) error {
		want, err := r.headsOf(s.Migrations)
		if err != nil {
			return err
		}
		incomplete, err := unfinished(ctx, db)
		if err != nil {
			return err
		}
		for _, name := range isSynced(s) {
			if !slices.Contains(incomplete, name) || hasRevision(ctx, db, name, want) == nil {
				continue
			}
			if err := r.Machine.StopUnit(ctx, syncOf(s)); err != nil {
				// The sync may still be running for a previous daemon.
				return err
			}
			if err := execAll(ctx, db, fmt.Sprintf("DROP DATABASE IF EXISTS `%s`", name),
				fmt.Sprintf("CREATE DATABASE `%s`", name)); err != nil {
				return err
			}
		}
		if err := r.Machine.RunUnit(ctx, syncOf(s)); err != nil {
			return err
		}
		for _, name := range isSynced(s) {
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

func (r *reconciler) headsOf(dir string) ([]string, error) {
	r.controller.mu.Lock()
	defer r.controller.mu.Unlock()
	if list, ok := r.controller.heads[dir]; ok {
		return list, nil
	}
	list, err := heads(os.DirFS(r.Path(filepath.Join(modules, dir))))
	if err != nil {
		return nil, err
	}
	if r.controller.heads == nil {
		r.controller.heads = map[string][]string{}
	}
	r.controller.heads[dir] = list
	return list, nil
}

// hasCells returns nil if nova has its two cells: cell0 for instances that were never scheduled, and cell1 for all
// others.
func (r *reconciler) hasCells(ctx context.Context) error {
	return r.withDatabase(func(ctx context.Context, db Database) error {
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

// hasAdministrator checks keystone's tables for a user admin with a role. The first token request verifies the
// password.
func (r *reconciler) hasAdministrator(ctx context.Context) error {
	return r.withDatabase(func(ctx context.Context, db Database) error {
		names, err := db.Query(ctx, "SELECT l.name FROM keystone.local_user l JOIN keystone.assignment a ON a.actor_id = l.user_id JOIN keystone.endpoint e WHERE l.name = '"+r.User+"'")
		if err == nil && len(names) == 0 {
			err = errors.New("keystone has no administrator yet")
		}
		return err
	})(ctx)
}
