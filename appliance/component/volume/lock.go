package volume

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/images/sleep"
)

// blocklistSeconds is how long a client stays blocklisted after it has lost a lock: ten years. With Ceph's default of
// one hour, a client that was cut off for longer would complete its pending writes. An entry names one client by its
// address and nonce, so it does not affect other clients of the same host.
const blocklistSeconds = 10 * 365 * 24 * 60 * 60

// Ceph drops the watch of a client 30 seconds after its last contact (osd_client_watch_timeout). A call waits for that
// itself, because the kubelet doubles its delay after each failure.
const (
	lockTimeout  = 60 * time.Second
	lockInterval = 2 * time.Second
)

// holder is the client that has the lock of an image.
type holder struct {
	ID      string `json:"id"`      // "auto COOKIE" for the exclusive lock; anything else is an advisory lock
	Locker  string `json:"locker"`  // client.NUMBER
	Address string `json:"address"` // IP:0/NONCE
}

// holder returns the holder of an image's lock, or nil.
func (c *Cluster) holder(ctx context.Context, i image) (*holder, error) {
	out, err := c.run(ctx, "lock", "list", i.String(), "--format", "json")
	if err != nil {
		return nil, err
	}
	return parseHolder(out)
}

// parseHolder parses the JSON output of rbd lock list.
func parseHolder(out []byte) (*holder, error) {
	var list []holder
	if len(bytes.TrimSpace(out)) > 0 && json.Unmarshal(out, &list) != nil ||
		len(list) > 0 && !strings.HasPrefix(list[0].Locker, "client.") {
		return nil, fmt.Errorf("cannot read the lock of an image: rbd printed %.200q", out)
	}
	if len(list) == 0 {
		return nil, nil
	}
	return &list[0], nil
}

func (c *Cluster) watchers(ctx context.Context, i image) ([]string, error) {
	out, err := c.run(ctx, "status", i.String(), "--format", "json")
	if err != nil {
		return nil, err
	}
	return parseWatchers(out)
}

// parseWatchers returns the clients that have an image open, from the JSON output of rbd status.
func parseWatchers(out []byte) (clients []string, err error) {
	var report struct {
		Watchers *[]struct {
			Client uint64 `json:"client"`
		} `json:"watchers"`
	}
	if json.Unmarshal(out, &report) != nil || report.Watchers == nil {
		return nil, fmt.Errorf("cannot read the watchers of an image: rbd printed %.200q", out)
	}
	for _, w := range *report.Watchers {
		clients = append(clients, "client."+strconv.FormatUint(w.Client, 10))
	}
	return clients, nil
}

// abandoned reports whether a lock may be broken: it is the exclusive lock, and Ceph has lost contact with its holder.
func (h *holder) abandoned(watchers []string) bool {
	return strings.HasPrefix(h.ID, "auto ") && !slices.Contains(watchers, h.Locker)
}

// breakAbandoned breaks the lock of an image if it is abandoned. Otherwise it returns the holder, if there is one.
func (d *Driver) breakAbandoned(ctx context.Context, i image) (*holder, error) {
	h, err := d.Cluster.holder(ctx, i) // first: a client watches before it locks
	if h == nil {
		return nil, err
	}
	watchers, err := d.Cluster.watchers(ctx, i)
	if err != nil || !h.abandoned(watchers) {
		return h, err
	}
	// rbd blocklists the holder and waits for the new OSD map before it removes the lock. The kernel would break the
	// lock too, but with the default expiry.
	_, err = d.Cluster.run(ctx, "lock", "remove", i.String(), h.ID, h.Locker, "--rbd_blocklist_on_break_lock=true",
		fmt.Sprint("--rbd_blocklist_expire_seconds=", blocklistSeconds))
	if err != nil {
		if now, readErr := d.Cluster.holder(ctx, i); readErr == nil && (now == nil || *now != *h) {
			return now, nil // its holder released it, or another host was faster
		}
		return nil, err
	}
	d.Log.Warn("blocklisted an unreachable client and broke its lock", "volume", i.String(), "client", h.Address)
	return nil, nil
}

// awaitUnlocked waits until no client has the lock of an image.
func (d *Driver) awaitUnlocked(ctx context.Context, i image) error {
	for end := time.Now().Add(d.lockTimeout()); ; {
		h, err := d.breakAbandoned(ctx, i)
		if h == nil || err != nil {
			return err
		}
		if time.Now().After(end) {
			host, _, _ := strings.Cut(h.Address, ":0/")
			return status.Errorf(codes.FailedPrecondition, "volume %s is in use by %s on the host %s; stop the pod "+
				"that uses it there, or run both pods on one host", i, h.Locker, host)
		}
		if !sleep.For(ctx, lockInterval) {
			return ctx.Err()
		}
	}
}

func (d *Driver) lockTimeout() time.Duration {
	if d.LockTimeout != 0 {
		return d.LockTimeout
	}
	return lockTimeout
}
