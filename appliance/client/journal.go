package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// maxJournalLine exceeds the longest line that a site relays.
const maxJournalLine = 8 << 20

// Journal calls each for every matching line of a host's journal, oldest first, as the lines arrive. It returns the
// error of each, or the reason why the stream was truncated. When following, it resumes on another controller after a
// failover.
func (c *Client) Journal(
	ctx context.Context, host string, query api.JournalQuery, each func(*api.JournalLine) error,
) error {
	var newest time.Time
	var seen []string // messages with the timestamp newest
	resumed := false
	deliver := func(line *api.JournalLine) error {
		if resumed && (line.Time.Before(newest) || line.Time.Equal(newest) && slices.Contains(seen, line.Message)) {
			return nil // a resumed stream repeats the last second
		}
		resumed = false
		if !line.Time.Equal(newest) {
			newest = line.Time
			seen = nil
		}
		seen = append(seen, line.Message)
		return each(line)
	}
	for {
		err := c.journal(ctx, host, query, deliver)
		var broken *interruptedError
		if !errors.As(err, &broken) || !query.Follow || len(c.controllers.endpoints()) == 1 ||
			!sleep.For(ctx, maxBackoff) {
			return err
		}
		if !newest.IsZero() {
			query.Since = newest
			query.Lines = 0
			resumed = true
		}
	}
}

// interruptedError reports that the connection ended before the journal did.
type interruptedError struct{ cause error }

func (b *interruptedError) Error() string { return "the journal ends here: " + b.cause.Error() }
func (b *interruptedError) Unwrap() error { return b.cause }

func (c *Client) journal(
	ctx context.Context, host string, query api.JournalQuery, each func(*api.JournalLine) error,
) error {
	body, err := json.Marshal(query)
	if err != nil {
		return fmt.Errorf("cannot encode request: %w", err)
	}
	response, err := c.send(ctx, "/v1/hosts/"+url.PathEscape(host)+"/journal", "application/json",
		bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(make([]byte, 0, 64<<10), maxJournalLine)
	for lines.Scan() {
		line := &api.JournalLine{}
		if err := json.Unmarshal(lines.Bytes(), line); err != nil {
			return fmt.Errorf("cannot read journal: %w", err)
		}
		if line.Truncated != "" {
			return fmt.Errorf("the journal ends here: %s", line.Truncated)
		}
		if err := each(line); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return &interruptedError{err}
	}
	return nil
}

// AwaitJournal waits up to d for a request to read this host's journal. It returns nil if there is none.
func (c *Client) AwaitJournal(ctx context.Context, d time.Duration) (*api.JournalRequest, error) {
	request := &api.JournalRequest{}
	status, err := c.call(ctx, http.MethodGet, "/v1/node/journal?wait="+wait(d), nil, request)
	if err != nil || status == http.StatusAccepted {
		return nil, err
	}
	return request, nil
}

// SendJournal streams lines of this host's journal for a request, until they end or the reader disconnects.
func (c *Client) SendJournal(ctx context.Context, id string, lines io.Reader) error {
	response, err := c.send(ctx, "/v1/node/journal/"+url.PathEscape(id), "application/x-ndjson", lines)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// send posts a body and returns the response, whose body the caller closes.
func (c *Client) send(ctx context.Context, path, kind string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL()+path, body)
	if err != nil {
		return nil, fmt.Errorf("cannot create request: %w", err)
	}
	request.Header.Set("Content-Type", kind)
	response, err := c.do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= 300 {
		defer response.Body.Close()
		return nil, problem(response)
	}
	return response, nil
}
