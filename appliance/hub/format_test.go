package hub_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"roost/appliance/api"
	"roost/appliance/hub/database"
	"roost/appliance/hub/database/databasetest"
)

// openOld opens an empty database, and gives it the format of release 0.4.
func openOld(t *testing.T, at database.Location) *database.DB {
	db := must(database.Open(t.Context(), at))
	check(t, db.Import(t.Context(), func() (database.Change, bool, error) { return database.Change{}, false, nil }))
	return db
}

// TestOldFormat: a database of release 0.4 has whole orders, wherever they come from, until its operator upgrades it.
func TestOldFormat(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	f.stop()
	openOld(t, database.Location{Dir: f.config.Dir, URL: f.config.Database}).Close()
	f.start()
	site := f.site("shop", "shops")
	applied := api.FleetDocuments{Order: new(f.order(f.Admin, site, 1, largeConfig()))}
	check(t, f.asSite(site).Do(t.Context(), http.MethodPut, "/v1/link/documents", applied, nil))
	f.post("/v1/campaigns", api.CampaignRequest{Orders: []api.SignedDocument{f.order(f.Admin, site, 2, largeConfig())}})
	write(t, "fleet.yaml", largeConfig())
	f.roost("fleet apply . --yes")
	parts, _ := f.stored(database.OrderParts)
	if orders, size := f.stored(database.Sites, database.Orders); parts > 0 || size < orders*64<<10 {
		t.Errorf("a backup has %d parts, and %d orders in %d bytes", parts, orders, size)
	}
	f.stop()
	f.config.UpgradeDatabase = true
	f.start()
	f.roost("fleet apply . --dry-run", "has this order")
	_, before := f.stored(database.Orders)
	write(t, "fleet.yaml", largeConfig())
	f.roost("fleet apply . --yes")
	parts, _ = f.stored(database.OrderParts)
	if _, size := f.stored(database.Orders); parts == 0 || size > before+8<<10 {
		t.Errorf("after the upgrade, there are %d parts, and the orders grow from %d to %d bytes", parts, before, size)
	}
}

// TestOldStandby: a standby of release 0.4 prevents the upgrade, and is not ready if it arrives after that.
func TestOldStandby(t *testing.T) {
	t.Parallel()
	const standbyLock = 0x726f6f7375 // the only lock of a standby of release 0.4
	ctx := t.Context()
	at := database.Location{URL: databasetest.PostgreSQL(t)}
	db := openOld(t, at)
	defer db.Close()
	old := must(pgx.Connect(ctx, at.URL))
	defer old.Close(ctx)
	must(old.Exec(ctx, "SELECT pg_advisory_lock_shared($1)", standbyLock))
	if err := db.Upgrade(ctx); !errors.Is(err, database.ErrOldStandby) || !must(db.HasStandby(ctx)) {
		t.Fatalf("the upgrade returns %v, or the standby is not ready", err)
	}
	must(old.Exec(ctx, "SELECT pg_advisory_unlock_all()"))
	check(t, db.Upgrade(ctx))
	must(old.Exec(ctx, "SELECT pg_advisory_lock_shared($1)", standbyLock))
	if must(db.HasStandby(ctx)) {
		t.Error("a standby that cannot use the database is ready")
	}
	waiting, cancel := context.WithCancel(ctx)
	ended := make(chan error)
	go func() {
		_, err := database.Await(waiting, at, time.Hour, func(*database.DB) error { return nil })
		ended <- err
	}()
	await(t, "current standby", func() (error, bool) {
		ready, err := db.HasStandby(ctx)
		return err, ready
	})
	cancel()
	<-ended
}
