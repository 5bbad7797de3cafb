package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"roost/appliance/api"
)

// Alarms returns what needs attention, and the revision from which a watch continues. With all it returns also alarms
// that follow from others, are shelved, do not count yet, or ended within the last day.
func (c *Client) Alarms(ctx context.Context, all bool) ([]api.Alarm, int64, error) {
	path := "/v1/alarms"
	if all {
		path += "?all=true"
	}
	return list[api.Alarm](ctx, c, path)
}

// Alarm returns one alarm, named by its id, a unique beginning of it, or its kind if one of it stands.
func (c *Client) Alarm(ctx context.Context, alarm string) (*api.Alarm, error) {
	out := &api.Alarm{}
	_, err := c.call(ctx, http.MethodGet, "/v1/alarms/"+url.PathEscape(alarm), nil, out)
	return out, err
}

// Acknowledge tells others that somebody is on an alarm. The mark's Note is read.
func (c *Client) Acknowledge(ctx context.Context, alarm string, mark api.Mark) (*api.Alarm, error) {
	return c.markAlarm(ctx, alarm, "acknowledge", mark)
}

// Shelve takes an alarm out of sight. The mark's Until and Note are read.
func (c *Client) Shelve(ctx context.Context, alarm string, mark api.Mark) (*api.Alarm, error) {
	return c.markAlarm(ctx, alarm, "shelve", mark)
}

// Unshelve shows a shelved alarm again.
func (c *Client) Unshelve(ctx context.Context, alarm string) (*api.Alarm, error) {
	return c.markAlarm(ctx, alarm, "unshelve", nil)
}

// RaiseAlarm raises an alarm in the caller's name. It stands until somebody clears it.
func (c *Client) RaiseAlarm(ctx context.Context, remark api.Remark) (*api.Alarm, error) {
	out := &api.Alarm{}
	_, err := c.call(ctx, http.MethodPost, "/v1/alarms", remark, out)
	return out, err
}

// ClearAlarm ends an alarm that a person raised.
func (c *Client) ClearAlarm(ctx context.Context, alarm string) (*api.Alarm, error) {
	return c.markAlarm(ctx, alarm, "clear", nil)
}

// Note writes to the event log.
func (c *Client) Note(ctx context.Context, remark api.Remark) (*api.Entry, error) {
	out := &api.Entry{}
	_, err := c.call(ctx, http.MethodPost, "/v1/events", remark, out)
	return out, err
}

func (c *Client) markAlarm(ctx context.Context, alarm, verb string, in any) (*api.Alarm, error) {
	out := &api.Alarm{}
	_, err := c.call(ctx, http.MethodPost, "/v1/alarms/"+url.PathEscape(alarm)+"/"+verb, in, out)
	return out, err
}

// Events returns what happened since a time, of the host that is named, or of all: at most lines of it (0: all), the
// newest first. It also returns the revision from which a watch continues.
func (c *Client) Events(
	ctx context.Context, host string, since time.Time, lines int,
) (events []api.Entry, revision int64, err error) {
	query := url.Values{}
	if host != "" {
		query.Set("host", host)
	}
	if !since.IsZero() {
		query.Set("since", since.UTC().Format(time.RFC3339Nano))
	}
	for {
		if left := lines - len(events); lines > 0 && left < eventsPage {
			query.Set("limit", strconv.Itoa(left))
		}
		var page api.List[api.Entry]
		if _, err := c.call(ctx, http.MethodGet, "/v1/events?"+query.Encode(), nil, &page); err != nil {
			return nil, 0, err
		}
		if revision == 0 {
			revision = page.Revision
		}
		events = append(events, page.Items...)
		if page.Next == "" || lines > 0 && len(events) >= lines {
			return events, revision, nil
		}
		query.Set("before", page.Next)
	}
}

const eventsPage = 500 // what the site gives at once
