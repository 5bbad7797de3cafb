package operation_test

import (
	"context"

	"roost/appliance/operation"
	"roost/appliance/store"
)

// A new kind needs a name, a request and its work.
func Example() {
	var (
		ctx     context.Context
		records *store.Store
		by      store.Actor

		copyData, switchOver func(context.Context) error
	)
	// The manager creates its runner once. The wiring calls runner.Run, and adds runner.Source() to the index.
	runner := operation.NewRunner(records, operation.Kind{Name: "move-volume"})

	// The route returns the operation, and the client waits for it.
	request := operation.Request{Action: "move volume", Subject: "volume/db"}
	_, _ = runner.Start(ctx, by, request, func(ctx context.Context, op *operation.Handle) error {
		if err := op.CancelableStep(ctx, "copying the data"); err != nil {
			return err
		}
		if err := copyData(ctx); err != nil { // a cancellation ends ctx
			return err
		}
		if err := op.Step(ctx, "switching over"); err != nil {
			return err
		}
		return switchOver(ctx)
	})
}
