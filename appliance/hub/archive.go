package hub

import (
	"context"
	"fmt"
	"io"

	"roost/appliance/hub/archive"
	"roost/appliance/hub/database"
	"roost/appliance/hub/directory"
)

// Backup writes the key and the database of a hub, which may be running. It omits the depot and the backups of sites,
// which are ordinary files.
func Backup(ctx context.Context, at database.Location, w io.Writer) error {
	id, err := directory.Read(at.Dir)
	if err != nil {
		return err
	}
	if err := checkEngine(at); err != nil {
		return fmt.Errorf("cannot back up hub: %w", err)
	}
	db, err := database.OpenReader(ctx, at)
	if err != nil {
		return err
	}
	defer db.Close()
	id.Charter, err = storedCharter(ctx, db, id.Charter)
	if err != nil { // a replaced key must not open it
		return fmt.Errorf("cannot back up hub: %w", err)
	}
	return archive.Write(ctx, w, id, db)
}
