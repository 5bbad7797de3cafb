package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// findFillingPod has a pod write to its own file system, and checks that the host names it and its volumes.
func (s *site) findFillingPod(ctx context.Context) error {
	const size = 400 << 20
	fill := fmt.Sprintf("fallocate --length %d /filler; echo done", size)
	if err := s.awaitPodOutput(ctx, "local-0", fill, "done"); err != nil {
		return err
	}
	began := time.Now()
	var usage api.DiskUsage
	if err := s.Query(ctx, &usage, "host", "disk-usage", "controller-0"); err != nil {
		return err
	}
	s.Figure("roost host disk-usage with Kubernetes", e2e.Since(began))
	hasPod := slices.ContainsFunc(usage.Items, func(item api.DiskUser) bool {
		return item.Kind == "pod" && item.Name == "default/local-0" && item.Bytes >= size && item.Bytes < size+1<<20
	})
	hasVolume := slices.ContainsFunc(usage.Items, func(item api.DiskUser) bool {
		return item.Kind == "volume" && strings.HasSuffix(item.Name, " of pod default/local-0")
	})
	if !hasPod || !hasVolume || len(usage.Notes) > 0 {
		return fmt.Errorf("the disk usage is %+v", usage)
	}
	if err := s.Roost(ctx, "host", "disk-usage", "controller-0"); err != nil {
		return err
	}
	return s.awaitPodOutput(ctx, "local-0", "rm -f /filler; echo done", "done")
}
