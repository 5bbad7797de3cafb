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
	"strings"
	"time"

	"roost/appliance/api"
)

// longestLine is more than a site passes on.
const longestLine = 8 << 20

// Journal calls each for every line of a host's journal that is asked for, oldest first, as they come. It returns the
// error of each, or why there is no more where the journal was cut. When the controller that passes on new lines goes
// away, another one does.
func (c *Client) Journal(
	ctx context.Context, host string, query api.JournalQuery, each func(*api.JournalLine) error,
) error {
	var newest time.Time
	var said []string // at that moment
	resumed := false
	pass := func(line *api.JournalLine) error {
		if resumed && (line.Time.Before(newest) || line.Time.Equal(newest) && slices.Contains(said, line.Message)) {
			return nil // the lines of a whole second come again
		}
		resumed = false
		if !line.Time.Equal(newest) {
			newest, said = line.Time, nil
		}
		said = append(said, line.Message)
		return each(line)
	}
	for {
		err := c.journal(ctx, host, query, pass)
		var broken *brokenJournal
		if !errors.As(err, &broken) || !query.Follow || len(c.controllers.places()) == 1 || !pause(ctx, recess) {
			return err
		}
		if !newest.IsZero() {
			query.Since, query.Lines, resumed = newest, 0, true
		}
	}
}

// brokenJournal is the error of a connection that ended before the journal.
type brokenJournal struct{ cause error }

func (b *brokenJournal) Error() string { return "the journal ends here: " + b.cause.Error() }
func (b *brokenJournal) Unwrap() error { return b.cause }

func (c *Client) journal(
	ctx context.Context, host string, query api.JournalQuery, each func(*api.JournalLine) error,
) error {
	body, err := json.Marshal(query)
	if err != nil {
		return fmt.Errorf("cannot encode request: %w", err)
	}
	response, err := c.send(ctx, "/v1/hosts/"+url.PathEscape(host)+"/journal", "application/json",
		bytes.NewReader(body))
	if api.NotFound.In(err) && strings.Contains(err.Error(), "no such route") {
		return errors.New(
			"cannot read journal: the release of the site's controller is too old to pass journals on; update the site first",
		)
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(make([]byte, 0, 64<<10), longestLine)
	for lines.Scan() {
		line := &api.JournalLine{}
		if err := json.Unmarshal(lines.Bytes(), line); err != nil {
			return fmt.Errorf("cannot read journal: %w", err)
		}
		if line.Cut != "" {
			return fmt.Errorf("the journal ends here: %s", line.Cut)
		}
		if err := each(line); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return &brokenJournal{err}
	}
	return nil
}

// AwaitJournal waits up to d for somebody who wants to read this host's journal. It returns nil when there was nobody.
func (c *Client) AwaitJournal(ctx context.Context, d time.Duration) (*api.JournalRequest, error) {
	request := &api.JournalRequest{}
	status, err := c.call(ctx, http.MethodGet, "/v1/node/journal?wait="+wait(d), nil, request)
	if err != nil || status == http.StatusAccepted {
		return nil, err
	}
	return request, nil
}

// SendJournal sends lines of this host's journal to who asked for them, until they end or the reader is gone.
func (c *Client) SendJournal(ctx context.Context, id string, lines io.Reader) error {
	response, err := c.send(ctx, "/v1/node/journal/"+url.PathEscape(id), "application/x-ndjson", lines)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// send posts a body and returns the answer, whose body the caller closes.
func (c *Client) send(ctx context.Context, path, kind string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL()+path, body)
	if err != nil {
		return nil, fmt.Errorf("cannot make request: %w", err)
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
