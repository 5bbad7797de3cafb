package componenttest

import (
	"context"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Failure returns the conditions that an agent raises when check fails with cause, formatted by [Lines]. It must be
// called in a synctest bubble, because the agent waits before its first check.
func Failure(t testing.TB, check component.Check, cause error) string {
	t.Helper()
	check.Find = func(context.Context, *spec.Config, *component.Faults) error { return cause }
	c := ready{check}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // a check may raise nothing
	defer cancel()
	var raised []api.Condition
	agent := &component.Agent{
		Components: []component.Component{c}, Image: []string{c.Name()}, ID: "1",
		Reconcile: func(_ string, conditions []api.Condition) { raised = conditions },
	}
	agent.Configure(&spec.Config{})
	if err := agent.Run(ctx); err != nil {
		t.Fatal(err)
	}
	return Lines(t, raised)
}

// ready is a component that has no steps and one check.
type ready struct{ check component.Check }

func (ready) Name() string                        { return "ready" }
func (ready) Wanted(*spec.Config) bool            { return true }
func (ready) Steps(*spec.Config) []component.Step { return nil }
func (r ready) Checks() []component.Check         { return []component.Check{r.check} }
