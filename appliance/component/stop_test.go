package component

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// talker is a component that tells what stops with it.
type talker struct {
	fake
	name string
	tell func(context.Context) (api.RestartImpact, error)
}

func (t *talker) Name() string { return t.name }
func (t *talker) Stop(ctx context.Context, _ *spec.Config) (api.RestartImpact, error) {
	return t.tell(ctx)
}

// TestAskStop asks all components at once; one that hangs or fails holds up no restart.
func TestAskStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		says := func(name string, tell func(context.Context) (api.RestartImpact, error)) Component {
			return &talker{name: name, tell: tell}
		}
		a := &Agent{Log: discard(), Host: api.RestartImpact{Stops: []string{"the API"}}, Components: []Component{
			&fake{}, // which cannot tell
			says("one", func(context.Context) (api.RestartImpact, error) {
				return api.RestartImpact{Wait: []string{"a copy"}, Stops: []string{"pods"}}, nil
			}),
			says("two", func(ctx context.Context) (api.RestartImpact, error) {
				<-ctx.Done()
				return api.RestartImpact{}, ctx.Err()
			}),
			says("three", func(context.Context) (api.RestartImpact, error) {
				return api.RestartImpact{Wait: []string{"no"}}, errors.New("no answer")
			}),
		}}
		if got := a.AskStop(t.Context()); !reflect.DeepEqual(got.Stops, []string{"the API"}) || got.Wait != nil {
			t.Errorf("before there is a configuration: %+v", got)
		}
		a.Configure(&spec.Config{Shared: spec.Shared{Components: spec.Components{Kubernetes: &spec.Kubernetes{}}}})
		start := time.Now()
		want := api.RestartImpact{Wait: []string{"a copy"}, Stops: []string{"the API", "pods",
			"two (not responding, so its workloads are unknown)",
			"three (not responding, so its workloads are unknown)"}}
		if got := a.AskStop(t.Context()); !reflect.DeepEqual(got, want) || time.Since(start) != stopTimeout {
			t.Errorf("after %s: %+v", time.Since(start), got)
		}
		if got := a.Stop(); !reflect.DeepEqual(*got, a.Host) {
			t.Errorf("before the first round: %+v", got)
		}
	})
}
