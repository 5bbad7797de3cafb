package cluster

import (
	"context"
	"net/http"
	"time"

	"roost/test/e2e"
)

// startPool gives a second service of the web server an address from a pool. The first keeps the site's address.
func (s *site) startPool(ctx context.Context) error {
	if err := s.SetPool(ctx); err != nil {
		return err
	}
	// The port of the first service, so that this one cannot get the nodes' addresses before the pool arrives.
	if _, err := s.kubectl(ctx, "expose", "service", "web", "--name=pooled", "--type=LoadBalancer", "--port=8080",
		"--target-port=http"); err != nil {
		return err
	}
	s.repeat(ctx, poolAddress, func(ctx context.Context, _ string) error {
		return s.CheckStatus(ctx, "http://"+e2e.PoolFirst+":8080/health", "", http.StatusOK)
	})
	return s.awaitSteady(ctx, time.Now(), s.hosts)
}
