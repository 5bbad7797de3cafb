package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

const (
	surveyWidth = 64               // sites to ask concurrently
	surveyLimit = 20 * time.Second // for all requests to one site
	reachLimit  = 4 * time.Second  // to connect to a controller
)

// siteResult is the answer of one site.
type siteResult[T any] struct {
	site  string
	items []T
	err   error
}

// siteResults holds the answers of all known sites, in the order of their names.
type siteResults[T any] []siteResult[T]

// queryAllSites sends the same request to all known sites.
func queryAllSites[T any](c *cobra.Command, read func(context.Context, *client.Client) ([]T, error)) (siteResults[T], error) {
	if c.Flags().Changed("site") {
		return nil, cli.Usage(c, errors.New("want --site or --all-sites, not both"))
	}
	names := client.Known()
	if len(names) == 0 {
		_, err := client.Open("") // its error says how to add one
		return nil, err
	}
	dialer := net.Dialer{Timeout: reachLimit}
	renew, stale := make([]bool, len(names)), make([]bool, len(names))
	answers := queryConcurrently(c.Context(), names, func(ctx context.Context, i int) ([]T, error) {
		own, _, err := client.Load(names[i])
		if err != nil {
			return nil, err
		}
		renew[i] = expiryWarning(own, names[i], time.Now()) != ""
		site, err := own.Client(func(config *client.Config) { config.Dial = dialer.DialContext })
		if err != nil {
			return nil, err
		}
		defer site.Close()
		site.OnStale(func() { stale[i] = true })
		return read(ctx, site)
	})
	if c.Context().Err() != nil {
		return nil, c.Context().Err()
	}
	var old []string
	for i, soon := range renew {
		if soon {
			old = append(old, names[i])
		}
		if stale[i] {
			warnStale(c.ErrOrStderr(), names[i])
		}
	}
	if len(old) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "warning: your certificates for these sites have expired or expire soon: %s; "+
			"renew each with: roost operator renew --site NAME\n", strings.Join(old, ", "))
	}
	return answers, nil
}

// printAllSites sends the same request to all known sites and prints the answers.
func printAllSites[T any](
	c *cobra.Command, format string, table func([]T) cli.Table, read func(context.Context, *client.Client) ([]T, error),
) error {
	found, err := queryAllSites(c, read)
	if err != nil {
		return err
	}
	return found.print(c, format, table)
}

// queryConcurrently reads from sites concurrently, each with a timeout.
func queryConcurrently[T any](ctx context.Context, names []string, read func(context.Context, int) ([]T, error)) siteResults[T] {
	answers := make(siteResults[T], len(names))
	var group errgroup.Group
	group.SetLimit(surveyWidth)
	for i, name := range names {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, surveyLimit)
			defer cancel()
			items, err := read(ctx, i)
			answers[i] = siteResult[T]{name, items, err}
			return nil
		})
	}
	_ = group.Wait() // what failed is in the answers
	return answers
}

// print writes one table, or one list of records, each with its site. It returns [Unanswered] if a site is missing.
func (s siteResults[T]) print(c *cobra.Command, format string, table func([]T) cli.Table) error {
	whole := table(nil)
	whole.Head = append([]string{"SITE"}, whole.Head...)
	whole.Rows = nil
	records, silent := []siteRecord{}, []siteRecord{}
	missing := &cli.PartialError{Sites: len(s)}
	for _, a := range s {
		if a.err != nil {
			why := shortError(a.err)
			silent = append(silent, siteRecord{a.site, map[string]string{"error": why}})
			missing.Missing = append(missing.Missing, fmt.Errorf("%s: %s", a.site, why))
			continue
		}
		for _, row := range table(a.items).Rows {
			whole.Rows = append(whole.Rows, append([]string{a.site}, row...))
		}
		for _, item := range a.items {
			records = append(records, siteRecord{a.site, item})
		}
	}
	whole.Value = slices.Concat(records, silent)
	if err := whole.Print(c.OutOrStdout(), format); err != nil {
		return err
	}
	if len(missing.Missing) > 0 {
		return missing
	}
	return nil
}

// siteRecord is the JSON object of a value, with the site as its first field.
type siteRecord struct {
	site  string
	value any
}

func (r siteRecord) MarshalJSON() ([]byte, error) {
	site, err := json.Marshal(map[string]string{"site": r.site})
	if err != nil {
		return nil, err
	}
	value, err := json.Marshal(r.value)
	if err != nil || bytes.Equal(value, []byte("{}")) {
		return site, err
	}
	return slices.Concat(site[:len(site)-1], []byte(","), value[1:]), nil
}

// shortError shortens the reason why a site did not answer, because there may be dozens of them.
func shortError(err error) string {
	var refused *api.Problem
	var request *url.Error
	switch {
	case errors.As(err, &refused):
		return refused.Detail
	case errors.As(err, &request):
		where := request.URL
		if u, err := url.Parse(request.URL); err == nil {
			where = u.Host
		}
		if request.Timeout() {
			return "no answer from " + where + " in time"
		}
		err = request.Err
		var broken *net.OpError
		if errors.As(err, &broken) {
			err = broken.Err
		}
		return "no answer from " + where + ": " + err.Error()
	}
	return err.Error()
}
