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
	return c.followJournal(ctx, hostsPath(host, "journal"), query, each)
}

// ShellRecordings is like [Client.Journal], for the input and output of the root shells on a host.
func (c *Client) ShellRecordings(
	ctx context.Context, host string, query api.JournalQuery, each func(*api.JournalLine) error,
) error {
	return c.followJournal(ctx, hostsPath(host, "shell/recordings"), query, each)
}

func hostsPath(host, resource string) string {
	return "/v1/hosts/" + url.PathEscape(host) + "/" + resource
}

func (c *Client) followJournal(
	ctx context.Context, path string, query api.JournalQuery, each func(*api.JournalLine) error,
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
		err := c.journal(ctx, path, query, deliver)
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
	ctx context.Context, path string, query api.JournalQuery, each func(*api.JournalLine) error,
) error {
	body, err := json.Marshal(query)
	if err != nil {
		return fmt.Errorf("cannot encode request: %w", err)
	}
	response, err := c.send(ctx, path, "application/json", bytes.NewReader(body))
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
