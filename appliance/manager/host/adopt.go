package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/trust"
)

// errAwaitingReadmission is the reason that a host gets no orders until an operator readmits it.
var errAwaitingReadmission = errors.New("the site was restored from a backup that does not include this host")

// requestReadmission asks the site to readmit this host. refused is the error with which the site rejected a report.
// The returned error names the next step.
func (a *Agent) requestReadmission(
	ctx context.Context, report *api.Report, inventory *api.Inventory, refused error,
) error {
	if a.Identity == nil || a.Config == nil {
		return refused
	}
	config, err := a.Config()
	if config == nil {
		return fmt.Errorf("%w; and this host cannot request readmission without a configuration: %v", refused, err)
	}
	own := a.Identity.Assignment
	adoption := api.Adoption{
		Schema: 1, Name: cmp.Or(config.Hostname, own.Name), Personality: own.Personality, Disk: own.Disk,
		Config: *config, Report: *report,
	}
	adoption.Report.Inventory = inventory
	a.reported = nil
	waiting, err := a.Site.Adopt(ctx, adoption)
	switch {
	case api.Gone.In(err) || api.NotFound.In(err): // an operator has removed the host
		if gone, _ := errors.AsType[*api.Problem](err); a.Forgotten != nil && gone.Reset != "" {
			a.Forgotten()
		}
		return refused
	case err != nil:
		return err
	}
	return fmt.Errorf("%w; readmit it with roost host approve %s --fingerprint %s", errAwaitingReadmission,
		waiting.Name, trust.Fingerprint(a.Identity.Node.Public()).Hex())
}
