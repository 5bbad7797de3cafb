package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
)

// Quota is the limit that an admin has set for a bucket. frozen: backups contain it
type Quota struct {
	Enabled    bool  `json:"enabled"`
	MaxSize    int64 `json:"max_size"` // bytes; negative: none
	MaxObjects int64 `json:"max_objects"`
}

func (g *Gateway) quota(ctx context.Context, bucket string) (*Quota, error) {
	var entry struct {
		Data struct {
			Bucket struct {
				ID string `json:"bucket_id"`
			}
		}
	}
	var instance struct {
		Data struct {
			Info struct{ Quota Quota } `json:"bucket_info"`
		}
	}
	key := strings.Replace(bucket, ":", "/", 1)
	err := g.admin(ctx, nil, &entry, "get", "bucket:"+key)
	if err == nil {
		err = g.admin(ctx, nil, &instance, "get", "bucket.instance:"+key+":"+entry.Data.Bucket.ID)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read its quota: %w", err)
	}
	return &instance.Data.Info.Quota, nil
}

// setQuota does nothing for nil, which is the quota in a backup of release 0.4.
func (g *Gateway) setQuota(ctx context.Context, bucket, owner string, want *Quota) error {
	if want == nil {
		return nil
	}
	if have, err := g.quota(ctx, bucket); err != nil || *have == *want {
		return err
	}
	// The owner selects the tenant.
	scope := []string{"--quota-scope=bucket", "--uid=" + owner, "--bucket=" + bucket[strings.Index(bucket, ":")+1:]}
	limits := []string{
		"quota", "set", fmt.Sprint("--max-size=", want.MaxSize), fmt.Sprint("--max-objects=", want.MaxObjects),
	}
	state := []string{"quota", "disable"}
	if want.Enabled {
		state[1] = "enable"
	}
	for _, args := range [][]string{limits, state} {
		if err := g.run(ctx, nil, nil, append(args, scope...)); err != nil {
			return err
		}
	}
	if have, err := g.quota(ctx, bucket); err != nil || *have != *want { // its exit status does not show that
		return cmp.Or(err, errors.New("radosgw-admin has not set its quota"))
	}
	return nil
}
