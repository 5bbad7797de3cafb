package controlplane

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/go-sql-driver/mysql"

	"roost/appliance/component/openstack/deployment"
)

// Database is an administrative connection to the control plane's database.
type Database interface {
	Query(ctx context.Context, query string) ([]string, error) // the first column
	Exec(ctx context.Context, query string) error
	Close() error
}

// openDatabase connects to the database's socket, which authenticates root by its user ID.
func openDatabase(socket string) (Database, error) {
	config := mysql.NewConfig()
	config.User = "root"
	config.Net = "unix"
	config.Addr = socket
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, fmt.Errorf("cannot reach the database: %w", err)
	}
	db := sql.OpenDB(connector)
	db.SetMaxIdleConns(1)
	return (*sqlDatabase)(db), nil
}

// sqlDatabase implements Database with database/sql.
type sqlDatabase sql.DB

func (s *sqlDatabase) Close() error { return (*sql.DB)(s).Close() }

func (s *sqlDatabase) Exec(ctx context.Context, query string) error {
	if _, err := (*sql.DB)(s).ExecContext(ctx, query); err != nil {
		return fmt.Errorf("cannot change the database: %w", err)
	}
	return nil
}

func (s *sqlDatabase) Query(ctx context.Context, query string) (list []string, err error) {
	rows, err := (*sql.DB)(s).QueryContext(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("cannot query the database: %w", err)
	}
	defer rows.Close()
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, fmt.Errorf("cannot query the database: %w", err)
		}
		list = append(list, text)
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("cannot query the database: %w", err)
	}
	return list, nil
}

// unfinished returns the schemas whose first migration never completed. No service has used them, so they can be
// dropped. The list is a table in the same database, so that it is restored together with the schemas. A schema that
// was once complete is never listed again.
func unfinished(ctx context.Context, db Database) ([]string, error) {
	return db.Query(ctx, "SELECT name FROM roost.unfinished")
}

// hasDatabases returns nil if every schema exists, and its user has access.
func hasDatabases(ctx context.Context, db Database) error {
	if _, err := unfinished(ctx, db); err != nil {
		return err
	}
	have, err := db.Query(ctx, "SELECT CONCAT(db, ' ', user) FROM mysql.db")
	if err != nil {
		return err
	}
	schemas, err := db.Query(ctx, "SELECT schema_name FROM information_schema.schemata")
	if err != nil {
		return err
	}
	for _, x := range deployment.AllProjects() {
		for _, s := range x.Schemas {
			if !slices.Contains(schemas, s.Name) {
				return fmt.Errorf("database %s does not exist yet", s.Name)
			}
			if !slices.Contains(have, s.Name+" "+x.User) {
				return fmt.Errorf("user %[2]s has no access to database %[1]s yet", s.Name, x.User)
			}
		}
	}
	return nil
}

// createDatabases creates every schema and its user, which authenticates by the caller's user ID (unix_socket).
func createDatabases(ctx context.Context, db Database) error {
	statements := []string{"CREATE DATABASE IF NOT EXISTS roost",
		"CREATE TABLE IF NOT EXISTS roost.unfinished (name VARCHAR(64) PRIMARY KEY) ENGINE=InnoDB"}
	for _, x := range deployment.AllProjects() {
		for _, s := range x.Schemas {
			statements = append(statements,
				fmt.Sprintf(
					"INSERT IGNORE INTO roost.unfinished SELECT '%[1]s' FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM information_schema.schemata WHERE schema_name = '%[1]s')", s.Name),
				fmt.Sprintf("CREATE DATABASE IF NOT EXISTS `%s`", s.Name),
				fmt.Sprintf("CREATE USER IF NOT EXISTS '%s'@'localhost' IDENTIFIED VIA unix_socket", x.User),
				fmt.Sprintf("GRANT ALL PRIVILEGES ON `%s`.* TO '%s'@'localhost'", s.Name, x.User))
		}
	}
	return execAll(ctx, db, statements...)
}

func execAll(ctx context.Context, db Database, statements ...string) error {
	for _, s := range statements {
		if err := db.Exec(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// hasRevision compares the Alembic revisions of a schema with the heads of the image's migrations.
func hasRevision(ctx context.Context, db Database, name string, want []string) error {
	have, err := db.Query(ctx, fmt.Sprintf("SELECT version_num FROM `%s`.alembic_version", name))
	if err != nil {
		return err
	}
	slices.Sort(have)
	if !slices.Equal(have, want) {
		return fmt.Errorf("database %s has revisions %v, but this release needs %v", name, have, want)
	}
	return nil
}
