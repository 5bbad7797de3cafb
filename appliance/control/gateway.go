package control

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/component/kubernetes"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/sleep"
)

// kubernetesGateway exposes the site's store to the Kubernetes API server on this controller. It starts once the
// configuration enables Kubernetes, and runs as long as the control plane does. It does not depend on the placement,
// so it is open before the API server starts and until that has stopped.
type kubernetesGateway struct {
	control *Control
	enabled chan struct{} // closed when Kubernetes is enabled
	once    sync.Once
	log     *slog.Logger

	settings atomic.Pointer[tls.Config]
}

func newKubernetesGateway(control *Control, log *slog.Logger) *kubernetesGateway {
	return &kubernetesGateway{control: control, enabled: make(chan struct{}), log: log}
}

// Configure applies this host's configuration.
func (k *kubernetesGateway) Configure(c *spec.Config) {
	if c.Kubernetes != nil {
		k.once.Do(func() { close(k.enabled) })
	}
}

// run serves the gateway once it is enabled. Failures are logged and retried, because nothing else depends on it.
func (k *kubernetesGateway) run(ctx context.Context) error {
	select {
	case <-k.enabled:
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		if err := k.serve(ctx); err != nil && ctx.Err() == nil {
			k.log.Warn("cannot open the store to Kubernetes for now", "error", err)
			sleep.For(ctx, gatewayRetry)
		}
	}
	return nil
}

const gatewayRetry = 5 * time.Second

func (k *kubernetesGateway) serve(ctx context.Context) error {
	if err := k.loadCertificates(ctx); err != nil {
		return err
	}
	var following sync.WaitGroup
	defer following.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	following.Go(func() { // a rotation of secrets changes the CAs
		k.control.store.Follow(ctx, []string{"placement"}, time.Second, time.Minute, func(ctx context.Context) {
			_ = k.loadCertificates(ctx) // without quorum, the last ones remain
		})
	})
	current := &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return k.settings.Load(), nil },
	}
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(kubernetes.StorePort)))
	if err != nil {
		return err
	}
	return k.control.store.Serve(
		ctx,
		listener,
		store.Gateway{Prefix: kubernetes.StorePrefix, CompactionKey: "compact_rev_key", TLS: current},
	)
}

func (k *kubernetesGateway) loadCertificates(ctx context.Context) error {
	secrets, err := k.control.components.Secrets(ctx, "kubernetes")
	if err != nil {
		return err
	}
	settings, err := kubernetes.StoreTLS(secrets, time.Now())
	if err == nil {
		k.settings.Store(settings)
	}
	return err
}
