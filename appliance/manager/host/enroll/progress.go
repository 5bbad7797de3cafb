package enroll

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
)

// progressReporter reports the progress of an installation to the site.
type progressReporter struct {
	site     *client.Client
	bootID   string
	approved time.Time // identifies the approval
	vitals   func(context.Context) *api.Vitals
	log      *slog.Logger
	percent  atomic.Int64
}

func (p *progressReporter) set(done, total int64) {
	if total > 0 {
		p.percent.Store(done * 100 / total)
	}
}

func (p *progressReporter) report(ctx context.Context, phase api.Phase, status api.HostReport) error {
	status.BootID = p.bootID
	status.Approved = p.approved
	report := api.Report{
		Schema: 1, Phase: phase, HostReport: status,
		Software: api.Software{Phase: api.UpdatePhase(phase), Progress: int(p.percent.Load())},
	}
	if p.vitals != nil {
		report.Vitals = p.vitals(ctx)
	}
	_, err := p.site.Report(ctx, report)
	return err
}

// repeat reports a status every few seconds until ctx ends. It returns an error if the approval is withdrawn.
func (p *progressReporter) repeat(ctx context.Context, status api.HostReport) error {
	tick := time.NewTicker(3 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		switch err := p.report(ctx, api.Installing, status); {
		case api.Gone.In(err):
			return err
		case err != nil && ctx.Err() == nil:
			p.log.Warn("cannot report progress", "error", err)
		}
	}
}

// reportFailure reports an error for the duration of wait, so that the machine does not appear offline between two
// attempts. It returns an error as soon as the site has withdrawn the approval.
func (p *progressReporter) reportFailure(ctx context.Context, failure error, wait time.Duration) error {
	p.percent.Store(0)
	status := api.HostReport{Reason: failure.Error(), InstallFailed: true}
	if err := p.report(ctx, api.Installing, status); api.Gone.In(err) { // other errors are retried below
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return p.repeat(ctx, status)
}
