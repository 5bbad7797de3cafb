package client

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// Alarms returns the alarms that need attention, and the revision from which to watch. With all, it also returns
// alarms that are consequences of others, shelved, pending, or cleared within the last day.
func (c *Client) Alarms(ctx context.Context, all bool) ([]api.Alarm, int64, error) {
	return c.AlarmsOn(ctx, "", all)
}

// AlarmsOn is like [Client.Alarms], for one entity and its parts. An empty entity matches all.
func (c *Client) AlarmsOn(ctx context.Context, entity string, all bool) ([]api.Alarm, int64, error) {
	query := url.Values{}
	if all {
		query.Set("all", "true")
	}
	if entity != "" {
		query.Set("entity", entity)
	}
	return listPages[api.Alarm](ctx, c, listing{path: "/v1/alarms", query: query})
}

// AlarmsHoldingAll returns the alarms in any state whose kind keeps hosts from being shut down. Release 0.4 returns the
// others too.
func (c *Client) AlarmsHoldingAll(ctx context.Context) ([]api.Alarm, error) {
	query := url.Values{"all": {"true"}, "holds": {"all"}}
	alarms, _, err := listPages[api.Alarm](ctx, c, listing{path: "/v1/alarms", query: query})
	return alarms, err
}

// AlarmsWithPrefix returns the first alarms in any state whose IDs begin with prefix, at most lines of them.
func (c *Client) AlarmsWithPrefix(ctx context.Context, prefix string, lines int) ([]api.Alarm, error) {
	query := url.Values{"all": {"true"}}
	if last := len(prefix) - 1; last >= 0 {
		query.Set("prefix", prefix)
		// Release 0.4 ignores that parameter. This cursor precedes the IDs with the prefix, and follows all lower ones.
		query.Set("after", prefix[:last]+string(rune(prefix[last]-1))+"~")
	}
	alarms, _, err := listPages[api.Alarm](ctx, c, listing{path: "/v1/alarms", query: query, lines: lines})
	return slices.DeleteFunc(alarms, func(a api.Alarm) bool { return !strings.HasPrefix(a.ID, prefix) }), err
}

// Alarm returns one alarm by its ID, a unique prefix of it, or its kind if only one such alarm is active.
func (c *Client) Alarm(ctx context.Context, alarm string) (*api.Alarm, error) {
	out := &api.Alarm{}
	_, err := c.call(ctx, http.MethodGet, "/v1/alarms/"+url.PathEscape(alarm), nil, out)
	return out, err
}

// Acknowledge records that the caller is handling an alarm. Only the Note of mark is used.
func (c *Client) Acknowledge(ctx context.Context, alarm string, mark api.Annotation) (*api.Alarm, error) {
	return c.markAlarm(ctx, alarm, "acknowledge", mark)
}

// Shelve hides an alarm. Only Until and Note of mark are used.
func (c *Client) Shelve(ctx context.Context, alarm string, mark api.Annotation) (*api.Alarm, error) {
	return c.markAlarm(ctx, alarm, "shelve", mark)
}

// Unshelve shows a shelved alarm again.
func (c *Client) Unshelve(ctx context.Context, alarm string) (*api.Alarm, error) {
	return c.markAlarm(ctx, alarm, "unshelve", nil)
}

// RaiseAlarm raises an alarm on behalf of the caller. It stays active until an operator clears it.
func (c *Client) RaiseAlarm(ctx context.Context, report api.ManualReport) (*api.Alarm, error) {
	out := &api.Alarm{}
	_, err := c.call(ctx, http.MethodPost, "/v1/alarms", report, out)
	return out, err
}

// ClearAlarm clears an alarm that an operator raised.
func (c *Client) ClearAlarm(ctx context.Context, alarm string) (*api.Alarm, error) {
	return c.markAlarm(ctx, alarm, "clear", nil)
}

// LogEvent writes to the event log.
func (c *Client) LogEvent(ctx context.Context, report api.ManualReport) (*api.Entry, error) {
	out := &api.Entry{}
	_, err := c.call(ctx, http.MethodPost, "/v1/events", report, out)
	return out, err
}

func (c *Client) markAlarm(ctx context.Context, alarm, verb string, in any) (*api.Alarm, error) {
	out := &api.Alarm{}
	_, err := c.call(ctx, http.MethodPost, "/v1/alarms/"+url.PathEscape(alarm)+"/"+verb, in, out)
	return out, err
}

// Events returns the events since a time, newest first, and the revision from which to watch. A host limits them to
// that host, and lines limits their number; 0 means all.
func (c *Client) Events(
	ctx context.Context, host string, since time.Time, lines int,
) (events []api.Entry, revision int64, err error) {
	if host != "" {
		host = "host/" + host
	}
	return c.EventsOn(ctx, host, since, lines)
}

// EventsOn is like [Client.Events], for one entity and its parts. An empty entity matches all.
func (c *Client) EventsOn(
	ctx context.Context, entity string, since time.Time, lines int,
) (events []api.Entry, revision int64, err error) {
	return c.SelectEvents(ctx, EventFilter{Entity: entity, Since: since}, lines)
}

// EventFilter selects events. Its zero value selects all.
type EventFilter struct {
	Entity string    // only this entity and its parts
	Match  string    // filter as on the console's page Events, such as "by:anna -severity:minor"
	Since  time.Time // only events from this time on
}

// SelectEvents is like [Client.Events], for the events that match a filter.
func (c *Client) SelectEvents(
	ctx context.Context, filter EventFilter, lines int,
) (events []api.Entry, revision int64, err error) {
	query := url.Values{}
	if filter.Entity != "" {
		query.Set("entity", filter.Entity)
	}
	if filter.Match != "" {
		query.Set("match", filter.Match)
	}
	if !filter.Since.IsZero() {
		query.Set("since", filter.Since.UTC().Format(time.RFC3339Nano))
	}
	return listPages[api.Entry](ctx, c, listing{path: "/v1/events", query: query, cursor: "before", lines: lines})
}
