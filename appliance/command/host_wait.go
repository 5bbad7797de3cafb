package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
	"roost/images"
)

// recovered reports whether a host is back in service. A host that was unhealthy before the restart may still be
// degraded.
func recovered(before, h *api.Host) bool {
	return h.Availability == api.Available ||
		h.Availability == api.Degraded && (before.Availability == api.Degraded || before.Availability == api.Failed)
}

// awaitHost follows a host until check finds that a request is done or has failed, and prints each change of its state.
func awaitHost(
	c *cobra.Command, w *cli.Wait, site *client.Client, before *api.Host, check func(*api.Host) follow.Progress,
) (*api.Host, error) {
	options := follow.Options{
		Subject: "the work on host " + before.Name,
		Hint:    "roost host list" + cli.SiteFlag(c) + " shows its state",
		Timeout: w.Timeout,
	}
	var last *api.Host
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		h, err := site.Host(ctx, before.ID)
		if err != nil {
			return follow.Progress{}, err
		}
		last = h
		state := strings.TrimSuffix(fmt.Sprintf("%s: %s: %s", h.Name, h.Availability, h.Reason), ": ")
		progress := check(h)
		progress.Steps = append([]string{state}, progress.Steps...)
		return progress, nil
	})
	return last, err
}

// isLocked is the check of [awaitHost] for the drain before a test.
func isLocked(h *api.Host) follow.Progress {
	if h.Lock == nil {
		return follow.Failed(errors.New("host " + h.Name + " was unlocked while waiting"))
	}
	return follow.Progress{Done: h.Administrative == api.Locked}
}

// hostChanges returns the watch of one host, or of all if id is empty. It ignores mere heartbeats.
func hostChanges(site *client.Client, id string) *follow.Watch {
	start := func(ctx context.Context) (int64, error) {
		_, revision, err := site.Hosts(ctx)
		return revision, err
	}
	return &follow.Watch{Site: site, Kind: "host", ID: id, Ignore: heartbeatFilter{}.isHeartbeat, Start: start}
}

// heartbeatFilter has the digest of each host's last event, without its heartbeat.
type heartbeatFilter map[string]images.Digest

// isHeartbeat reports whether an event repeats the previous one of its host, apart from the heartbeat.
func (f heartbeatFilter) isHeartbeat(event api.Event) bool {
	var h api.Host
	if json.Unmarshal(event.Object, &h) != nil { // a removal or a resync
		clear(f)
		return false
	}
	text, _ := json.Marshal(withoutHeartbeat(h)) // it was decoded from JSON
	previous := f[event.ID]
	f[event.ID] = images.DigestOf(text)
	return f[event.ID] == previous
}

// withoutHeartbeat returns a host without the fields that change every 30 seconds while it is idle.
func withoutHeartbeat(h api.Host) api.Host {
	h.LastSeen = time.Time{}
	h.Vitals = nil
	h.Revision = 0
	return h
}
