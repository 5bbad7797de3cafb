package software

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images"
	"roost/updater"
)

// system is the part of linux.Machine that health gates use.
type system interface {
	UnitState(ctx context.Context, unit string) (string, error)
	UnitExists(ctx context.Context, unit string) (bool, error)
	FailedUnits(ctx context.Context) ([]string, error)
	RunConfined(ctx context.Context, name string, argv []string, limit time.Duration) error
}

const gateTimeout = 60 * time.Second // timeout for one gate program

// Gates runs the health gates of a release on this machine.
type Gates struct {
	System     system
	Controller func(context.Context) error // returns nil if the controller responds
	Component  func(name string) error     // returns nil if the component is ready or not configured on this host
	Serves     func(name string) bool      // whether a component that is not ready is still in service; may be nil
	Stopping   func() bool                 // whether the machine is going down on purpose; may be nil

	mu     sync.Mutex // guards the fields below
	names  string
	passed bool
	serves bool
	reason string
	failed []api.Finding
	at     time.Time
}

// Check runs the gates in order and returns a result for each. A gate that cannot be run has failed.
func (g *Gates) Check(ctx context.Context, gates []images.Gate) []updater.Result {
	results := make([]updater.Result, 0, len(gates))
	for i, err := range g.checkAll(ctx, gates) {
		result := updater.Result{Name: gates[i].Name, Passed: err == nil}
		if err != nil {
			result.Output = err.Error()
		}
		results = append(results, result)
	}
	return results
}

// checkAll runs the gates in order and returns the error of each, which is nil if it has passed.
func (g *Gates) checkAll(ctx context.Context, gates []images.Gate) []error {
	errs := make([]error, len(gates))
	for i, gate := range gates {
		errs[i] = g.check(ctx, gate)
	}
	return errs
}

func (g *Gates) check(ctx context.Context, gate images.Gate) error {
	switch gate.Kind {
	case "unit":
		state, err := g.System.UnitState(ctx, gate.Unit)
		if err != nil || state == "active" {
			return err
		}
		if exists, err := g.System.UnitExists(ctx, gate.Unit); err == nil && !exists {
			return fmt.Errorf("%s does not exist", gate.Unit)
		}
		return fmt.Errorf("%s is %s", gate.Unit, state)
	case "units":
		failed, err := g.System.FailedUnits(ctx)
		if err == nil && len(failed) > 0 {
			err = fmt.Errorf("failed: %s", strings.Join(failed, ", "))
		}
		return err
	case "controller":
		return g.Controller(ctx)
	case "component":
		return g.Component(gate.Name)
	case "program":
		return g.System.RunConfined(ctx, gate.Name, gate.Exec, gateTimeout)
	}
	return fmt.Errorf("gate kind %q is unknown to this release", gate.Kind)
}

// Healthy reports whether all gates pass. If not, it also reports whether the machine is still in service, and a
// reason: the first gate that takes it out of service, or else the first that failed. A passing result is cached for
// 15 s, because gates can be programs and the heartbeat runs every few seconds. The last result also remains while
// the machine goes down, which stops its units.
func (g *Gates) Healthy(ctx context.Context, gates []images.Gate, now time.Time) (healthy, serves bool, reason string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	names := fmt.Sprint(gates)
	if names == g.names && g.passed && now.Sub(g.at) < 15*time.Second {
		return g.passed, g.serves, g.reason
	}
	frozen := func() bool { return g.names != "" && g.Stopping != nil && g.Stopping() }
	var errs []error
	skipped := frozen()
	if !skipped {
		errs = g.checkAll(ctx, gates)
	}
	if skipped || frozen() { // it may have begun during the checks
		return g.passed, g.serves && !g.passed, g.reason
	}
	g.names = names
	g.passed = true
	g.serves = true
	g.reason = ""
	g.failed = nil
	g.at = now
	for i, err := range errs {
		if err == nil {
			continue
		}
		g.failed = append(g.failed, api.Finding{
			Kind: api.GateFinding, Name: gates[i].Name, Problem: err.Error(), Code: gateCode(err),
		})
		serves := gates[i].Kind == "component" && g.Serves != nil && g.Serves(gates[i].Name)
		if g.passed || g.serves && !serves {
			g.reason = api.GateFailure(gates[i].Name) + err.Error()
		}
		g.passed = false
		g.serves = g.serves && serves
	}
	return g.passed, g.serves && !g.passed, g.reason
}

// gateCode returns the code of a gate's finding. That of the controller's response is no cause of the gate itself.
func gateCode(err error) api.Code {
	if code := api.CodeOf(err); code == api.CodeControlPlaneOnTrial || code == api.CodeNotStarted {
		return code
	}
	return ""
}

// Failed returns the gates that failed when [Gates.Healthy] last ran them.
func (g *Gates) Failed() []api.Finding {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failed
}
