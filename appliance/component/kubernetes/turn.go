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
func (r *reconciler) startAPIServer() component.Step {
	step := r.start("kube-apiserver.service")
	if r.alone {
		return step
	}
	restart := step.Apply
	step.Serves = r.runsPods
	step.Apply = func(ctx context.Context) error {
		if r.apiReady(ctx) != nil {
			return restart(ctx)
		}
		return r.withClient(certRoost, func(client *kube.Client) error {
			r.turn = takeTurn(ctx, client, r.node)
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := restart(ctx); err != nil {
				return err
			}
			within, cancel := context.WithTimeout(ctx, turnTimeout)
			defer cancel()
			for step.Check(within) != nil || r.apiReady(within) != nil {
				if !sleep.For(within, time.Second) {
					break
				}
			}
			r.finishTurn(ctx, client)
			return nil
		})
	}
	return step
}

// finishTurn ends the turn of this server once the proxies have noticed its return.
func (r *reconciler) finishTurn(ctx context.Context, client *kube.Client) {
	if sleep.For(ctx, 2*time.Second) {
		endTurn(ctx, client, r.turn)
	}
	if ctx.Err() == nil {
		r.turn = ""
	}
}

// checkAPI is apiReady, and also ends a turn that a new configuration or placement has interrupted.
func (r *reconciler) checkAPI(ctx context.Context) error {
	if err := r.apiReady(ctx); err != nil || r.turn == "" {
		return err
	}
	return r.withClient(certRoost, func(client *kube.Client) error { r.finishTurn(ctx, client); return nil })
}

// takeTurn waits until it has created the Lease, and returns its UID. It returns "" if the API fails for turnTimeout,
// because the restart may be what repairs it.
func takeTurn(ctx context.Context, client *kube.Client, holder string) (uid string) {
	body, _ := json.Marshal(kube.Object{"metadata": kube.Object{"name": turnName},
		"spec": kube.Object{"holderIdentity": holder}})
	for seen, since := "", time.Now(); ; {
		var lease struct {
			Metadata struct{ UID string }
			Spec     struct{ HolderIdentity string }
		}
		err := client.Do(ctx, http.MethodPost, turnLeases, "application/json", body, &lease)
		if err != nil {
			err = client.Get(ctx, turnLeases+"/"+turnName, &lease)
		}
		uid = lease.Metadata.UID
		switch {
		case lease.Spec.HolderIdentity == holder: // also after an interrupted turn
			return uid
		case uid != seen && (err == nil || errors.Is(err, kube.ErrNotFound)): // another holder, or just deleted
			seen = uid
			since = time.Now()
		case time.Since(since) < turnTimeout:
		case uid == "" || time.Since(since) > 2*turnTimeout:
			return ""
		default:
			endTurn(ctx, client, uid)
		}
		if !sleep.For(ctx, time.Second) {
			return ""
		}
	}
}

// endTurn deletes the Lease, unless another server holds it by now. After an error it expires.
func endTurn(ctx context.Context, client *kube.Client, uid string) {
	if uid != "" {
		_ = forceDelete(ctx, client, turnLeases+"/"+turnName, kube.Object{"uid": uid})
	}
}
