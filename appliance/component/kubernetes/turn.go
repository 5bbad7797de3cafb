package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/images/sleep"
)

// A change of settings reaches all servers at once. They take turns to restart their API servers, by holding a Lease.
const (
	turnLeases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
	turnName   = "roost-api-server-restart"
	// turnTimeout is how long a holder may take. Each waiting server measures that with its own clock.
	turnTimeout = 90 * time.Second
)

// startAPIServer returns the step that starts the API server. One that is ready waits for its turn to restart.
func (b *reconciler) startAPIServer() component.Step {
	step := b.start("kube-apiserver.service")
	if b.alone {
		return step
	}
	restart := step.Apply
	step.Serves = b.runsPods
	step.Apply = func(ctx context.Context) error {
		if b.apiReady(ctx) != nil {
			return restart(ctx)
		}
		return b.withClient(certRoost, func(r *kube.Client) error {
			b.turn = takeTurn(ctx, r, b.node)
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := restart(ctx); err != nil {
				return err
			}
			within, cancel := context.WithTimeout(ctx, turnTimeout)
			defer cancel()
			for step.Check(within) != nil || b.apiReady(within) != nil {
				if !sleep.For(within, time.Second) {
					break
				}
			}
			b.finishTurn(ctx, r)
			return nil
		})
	}
	return step
}

// finishTurn ends the turn of this server once the proxies have noticed its return.
func (b *reconciler) finishTurn(ctx context.Context, r *kube.Client) {
	if sleep.For(ctx, 2*time.Second) {
		endTurn(ctx, r, b.turn)
	}
	if ctx.Err() == nil {
		b.turn = ""
	}
}

// checkAPI is apiReady, and also ends a turn that a new configuration or placement has interrupted.
func (b *reconciler) checkAPI(ctx context.Context) error {
	if err := b.apiReady(ctx); err != nil || b.turn == "" {
		return err
	}
	return b.withClient(certRoost, func(r *kube.Client) error { b.finishTurn(ctx, r); return nil })
}

// takeTurn waits until it has created the Lease, and returns its UID. It returns "" if the API fails for turnTimeout,
// because the restart may be what repairs it.
func takeTurn(ctx context.Context, r *kube.Client, holder string) (uid string) {
	body, _ := json.Marshal(kube.Object{"metadata": kube.Object{"name": turnName},
		"spec": kube.Object{"holderIdentity": holder}})
	for seen, since := "", time.Now(); ; {
		var lease struct {
			Metadata struct{ UID string }
			Spec     struct{ HolderIdentity string }
		}
		err := r.Do(ctx, http.MethodPost, turnLeases, "application/json", body, &lease)
		if err != nil {
			err = r.Get(ctx, turnLeases+"/"+turnName, &lease)
		}
		switch uid = lease.Metadata.UID; {
		case lease.Spec.HolderIdentity == holder: // also after an interrupted turn
			return uid
		case uid != seen && (err == nil || errors.Is(err, kube.ErrNotFound)): // another holder, or just deleted
			seen, since = uid, time.Now()
		case time.Since(since) < turnTimeout:
		case uid == "" || time.Since(since) > 2*turnTimeout:
			return ""
		default:
			endTurn(ctx, r, uid)
		}
		if !sleep.For(ctx, time.Second) {
			return ""
		}
	}
}

// endTurn deletes the Lease, unless another server holds it by now. After an error it expires.
func endTurn(ctx context.Context, r *kube.Client, uid string) {
	if uid != "" {
		_ = forceDelete(ctx, r, turnLeases+"/"+turnName, kube.Object{"uid": uid})
	}
}
