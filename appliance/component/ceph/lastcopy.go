package ceph

import "context"

// SafeToDestroy reports whether the OSDs have no data that the cluster needs for its full number of replicas.
func (c *cephClient) SafeToDestroy(ctx context.Context, osds ...placedOSD) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var result struct {
		Safe []int `json:"safe_to_destroy"`
	}
	err := c.AsBootstrap().query(ctx, &result, append([]string{"osd", "safe-to-destroy"}, idsOf(osds)...)...)
	return err == nil && len(result.Safe) == len(osds), err
}
