package enroll

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
)

// progressReporter reports the progress of an installation to the site every few seconds.
type progressReporter struct {
	site    *client.Client
	bootID  string
	vitals  func(context.Context) *api.Vitals
	log     *slog.Logger
	percent atomic.Int64
}

func (p *progressReporter) set(done, total int64) {
	if total > 0 {
		p.percent.Store(done * 100 / total)
	}
}

func (p *progressReporter) report(ctx context.Context, phase api.Phase, percent int, reason string) error {
	report := api.Report{
		Schema: 1, Phase: phase, Software: api.Software{Phase: api.UpdatePhase(phase), Progress: percent},
		HostReport: api.HostReport{BootID: p.bootID, Reason: reason},
	}
	if p.vitals != nil {
		report.Vitals = p.vitals(ctx)
	}
	_, err := p.site.Report(ctx, report)
	return err
}

// run reports until ctx ends.
func (p *progressReporter) run(ctx context.Context) {
	tick := time.NewTicker(3 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		err := p.report(ctx, api.Installing, int(p.percent.Load()), "writing disk")
		if err != nil && ctx.Err() == nil {
			p.log.Warn("cannot report progress", "error", err)
		}
	}
}
