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
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/hub/hubclient"
)

const (
	maxConcurrentSites = 64               // sites that are queried concurrently
	siteTimeout        = 20 * time.Second // timeout for all requests to one site
	dialTimeout        = 4 * time.Second  // timeout for connecting to a controller
)

// siteResult is the response of one site.
type siteResult[T any] struct {
	site  string
	items []T
	err   error
}

// siteResults holds the responses of all configured sites, sorted by site name.
type siteResults[T any] []siteResult[T]

// queryAllSites sends the same request to all configured sites.
func queryAllSites[T any](
	c *cobra.Command, read func(context.Context, *client.Client) ([]T, error),
) (siteResults[T], error) {
	if c.Flags().Changed("site") {
		return nil, cli.Usage(c, errors.New("want --site or --all-sites, not both"))
	}
	names := client.Defaults()
	if len(names) == 0 {
		_, err := client.Open("") // the error explains how to add a site
		return nil, err
	}
	dialer := net.Dialer{Timeout: dialTimeout}
	stale := make([]bool, len(names))
	results := queryConcurrently(c.Context(), names, func(ctx context.Context, i int) ([]T, error) {
		own, _, err := client.Load(names[i])
		if err != nil {
			return nil, err
		}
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
	for i, name := range names {
		if stale[i] {
			warnStale(c.ErrOrStderr(), name)
		}
	}
	return results, nil
}

// printAllSites sends the same request to all configured sites and prints the responses.
func printAllSites[T any](
	c *cobra.Command, format string, table func([]T) cli.Table, read func(context.Context, *client.Client) ([]T, error),
) error {
	found, err := queryAllSites(c, read)
	if err != nil {
		return err
	}
	return found.print(c, format, table)
}

// connectFleet connects to the hub for a verb with the flag --fleet.
func connectFleet(c *cobra.Command) (*hubclient.Client, error) {
	if c.Flags().Changed("site") {
		return nil, cli.Usage(c, errors.New("want --site or --fleet, not both"))
	}
	return connectHub(c)
}

// installedSites returns the installed sites of a fleet that match a selector, which may be empty.
func installedSites(ctx context.Context, hub *hubclient.Client, selector string) ([]api.FleetSite, error) {
	sites, err := hubclient.ListAdmitted(ctx, hub, selector)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(sites, func(s api.FleetSite) bool {
		return s.State == api.SitePlanned || s.State == api.SiteCalling || s.State == api.SiteRemoved
	}), nil
}

// queryFleet sends the same request through the hub to some of the result of [installedSites].
func queryFleet[T any](
	ctx context.Context, hub *hubclient.Client, sites []api.FleetSite,
	read func(context.Context, *client.Client) ([]T, error),
) siteResults[T] {
	var names []string
	for _, s := range sites {
		names = append(names, s.Name)
	}
	return queryConcurrently(ctx, names, func(ctx context.Context, i int) ([]T, error) {
		site, err := hub.SiteClient(&sites[i])
		if err != nil {
			return nil, err
		}
		defer site.Close()
		return read(ctx, site)
	})
}

// queryConcurrently reads from sites concurrently, each with a timeout.
func queryConcurrently[T any](
	ctx context.Context, names []string, read func(context.Context, int) ([]T, error),
) siteResults[T] {
	results := make(siteResults[T], len(names))
	var group errgroup.Group
	group.SetLimit(maxConcurrentSites)
	for i, name := range names {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, siteTimeout)
			defer cancel()
			items, err := read(ctx, i)
			results[i] = siteResult[T]{name, items, err}
			return nil
		})
	}
	_ = group.Wait() // errors are recorded in the results
	return results
}

// eachConcurrently calls f for a few sites at a time, and returns the errors at the positions of the sites.
func eachConcurrently[Site any](sites []Site, f func(Site) error) []error {
	errs := make([]error, len(sites))
	var group errgroup.Group
	group.SetLimit(maxConcurrentSites)
	for i, s := range sites {
		group.Go(func() error {
			errs[i] = f(s)
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	return errs
}

// print writes one table or one list of records, with the site in each row or record. It returns a [cli.PartialError]
// if a site failed.
func (s siteResults[T]) print(c *cobra.Command, format string, table func([]T) cli.Table) error {
	merged := table(nil)
	merged.Head = append([]string{"SITE"}, merged.Head...)
	merged.Rows = nil
	records := []siteRecord{}
	failed := []siteRecord{}
	missing := &cli.PartialError{Sites: len(s)}
	for _, a := range s {
		if a.err != nil {
			reason := shortError(a.err)
			failed = append(failed, siteRecord{a.site, siteFailure{Error: reason, Code: api.CodeOf(a.err)}})
			missing.Missing = append(missing.Missing, fmt.Errorf("%s: %s", a.site, reason))
			continue
		}
		for _, row := range table(a.items).Rows {
			merged.Rows = append(merged.Rows, append([]string{a.site}, row...))
		}
		for _, item := range a.items {
			records = append(records, siteRecord{a.site, item})
		}
	}
	merged.Value = slices.Concat(records, failed)
	if err := merged.Print(c.OutOrStdout(), format); err != nil {
		return err
	}
	if len(missing.Missing) > 0 {
		return missing
	}
	return nil
}

// siteFailure takes the place of the records of a site that has failed.
type siteFailure struct {
	Error string   `json:"error"`
	Code  api.Code `json:"code,omitempty"`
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

// shortError shortens a site's error to one line, because dozens of sites may fail.
func shortError(err error) string {
	var problem *api.Problem
	var request *url.Error
	switch {
	case errors.As(err, &problem):
		return problem.Detail
	case errors.As(err, &request):
		address := request.URL
		if u, err := url.Parse(request.URL); err == nil {
			address = u.Host
		}
		if request.Timeout() {
			return "request to " + address + " timed out"
		}
		err = request.Err
		var opErr *net.OpError
		if errors.As(err, &opErr) {
			err = opErr.Err
		}
		return "cannot reach " + address + ": " + err.Error()
	}
	return err.Error()
}
