package freeze

import (
	"context"

	"roost/appliance/api/poll"
	"roost/appliance/api/poll/call"
)

// FlushTopic is the topic of package call over which the site has a host write the cache of a volume to Ceph.
const FlushTopic = "volume-flushes" // frozen: part of a route

// ServeFlushes flushes the volumes that the site names, until ctx ends.
func (f Freezer) ServeFlushes(ctx context.Context, site poll.Site) error {
	return (&call.Callee[string, struct{}]{Site: site, Topic: FlushTopic, Handle: f.flush}).Run(ctx)
}

func (f Freezer) flush(ctx context.Context, volume string) (struct{}, error) {
	thaw, err := f.Freeze(ctx, volume)
	if err == nil {
		err = thaw()
	}
	return struct{}{}, err
}
