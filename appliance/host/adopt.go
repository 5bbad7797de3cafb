package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/trust"
)

// errWaits is why a host gets no orders while it waits to be taken back.
var errWaits = errors.New("the site was restored from a backup that does not know this host")

// comeBack asks the site to take this host back. refused is why it did not accept a report. The error says what is
// missing.
func (a *Agent) comeBack(ctx context.Context, report *api.Report, inventory *api.Inventory, refused error) error {
	if a.Identity == nil || a.Config == nil {
		return refused
	}
	config, err := a.Config()
	if config == nil {
		return fmt.Errorf("%w; and this host cannot ask to be taken back without a configuration: %v", refused, err)
	}
	own := a.Identity.Assignment
	adoption := api.Adoption{
		Schema: 1, Name: cmp.Or(config.Hostname, own.Name), Personality: own.Personality, Disk: own.Disk,
		Config: *config, Report: *report,
	}
	adoption.Report.Inventory, a.reported = inventory, nil
	waiting, err := a.Site.Adopt(ctx, adoption)
	switch {
	case api.Gone.In(err) || api.NotFound.In(err):
		// removed on purpose, or the site runs a release that takes none back
		return refused
	case err != nil:
		return err
	}
	return fmt.Errorf("%w; take it back with roost host approve %s --fingerprint %s", errWaits, waiting.Name,
		trust.Fingerprint(a.Identity.Node.Public()).Hex())
}
