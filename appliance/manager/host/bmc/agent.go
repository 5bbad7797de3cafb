package bmc

import (
	"context"
	"time"

	ipmi "github.com/bougou/go-ipmi/pkg/client"

	"roost/appliance/api"
	"roost/images/sleep"
)

// Site is a host's connection to the active controller.
type Site interface {
	// ReportBMC sends a report, and waits up to wait for a request.
	ReportBMC(ctx context.Context, report *api.BMCReport, wait time.Duration) (*api.BMCOrders, error)
}

// Agent accesses the BMC of its host in band. It sends nothing while the host has no such interface.
type Agent struct {
	Site     Site
	Hardware func() (*api.Inventory, error)

	open func(context.Context) (*ipmiDevice, error) // nil: /dev/ipmi0
}

const agentWait = 25 * time.Second

// Run runs until ctx ends. It logs no failed requests, because the host's reports fail for the same reasons.
func (a *Agent) Run(ctx context.Context) error {
	var lastRead time.Time
	for report, wait := (&api.BMCReport{}), time.Duration(0); ctx.Err() == nil; {
		if hardware, err := a.Hardware(); err != nil || hardware.BMC == "" { // the driver may load later
			sleep.For(ctx, time.Minute)
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, wait+requestTimeout)
		orders, err := a.Site.ReportBMC(attempt, report, wait)
		cancel()
		if err != nil {
			sleep.For(ctx, agentWait)
			continue
		}
		report = &api.BMCReport{Request: orders.Request}
		wait = agentWait
		switch {
		case orders.Request != "":
			report.Problem = describe(a.use(ctx, func(ctx context.Context, d *ipmiDevice) (err error) {
				report.Access, err = d.createAccount(ctx)
				return err
			}))
		case orders.Monitor && time.Since(lastRead) >= pollInterval:
			lastRead = time.Now()
			if err := a.use(ctx, func(ctx context.Context, d *ipmiDevice) error {
				report.Sensors, _ = read(ctx, d)
				return nil
			}); err != nil {
				report.Sensors = &api.Sensors{Problem: describe(err)}
			}
		}
	}
	return nil
}

func (a *Agent) use(ctx context.Context, f func(context.Context, *ipmiDevice) error) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	open := a.open
	if open == nil {
		open = openInBand
	}
	d, err := open(ctx)
	if err != nil {
		return err
	}
	defer d.close()
	return f(ctx, d)
}

func openInBand(ctx context.Context) (*ipmiDevice, error) {
	client, err := ipmi.NewOpenClient()
	if err != nil {
		return nil, err
	}
	return &ipmiDevice{client}, client.Connect(ctx)
}
