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
	"roost/appliance/client"
)

const (
	surveyWidth = 64               // sites to ask concurrently
	surveyLimit = 20 * time.Second // for all requests to one site
	reachLimit  = 4 * time.Second  // to connect to a controller
)

const allSites = "all-sites"

// allSitesFlag is for verbs that only read.
func allSitesFlag(c *cobra.Command) *bool {
	return c.Flags().Bool(allSites, false,
		"ask every site that this computer knows; sites that do not answer are listed last, and the exit status is 3")
}

// notForAll explains the error of a verb without --all-sites, and returns other errors unchanged.
func notForAll(err error) error {
	if err != nil && err.Error() == "unknown flag: --"+allSites {
		return errors.New("--all-sites is for verbs that only read, such as roost host list --all-sites; " +
			"name one site with --site")
	}
	return err
}

// Unanswered lists the sites that did not answer. The answers of the others were printed.
type Unanswered struct {
	Sites   int // that were asked
	Missing []error
}

func (e *Unanswered) Error() string {
	text := fmt.Sprintf("%d of %d sites did not answer:", len(e.Missing), e.Sites)
	for _, err := range e.Missing {
		text += "\n  " + err.Error()
	}
	return text
}

// answer is the answer of one site.
type answer[T any] struct {
	site  string
	items []T
	err   error
}

// survey holds the answers of all known sites, in the order of their names.
type survey[T any] []answer[T]

// everySite sends the same request to all known sites.
func everySite[T any](c *cobra.Command, read func(context.Context, *client.Client) ([]T, error)) (survey[T], error) {
	if c.Flags().Changed("site") {
		return nil, usage(c, errors.New("want --site or --all-sites, not both"))
	}
	names := client.Known()
	if len(names) == 0 {
		_, err := client.Open("") // its error says how to add one
		return nil, err
	}
	dialer := net.Dialer{Timeout: reachLimit}
	renew, stale := make([]bool, len(names)), make([]bool, len(names))
	answers := ask(c.Context(), names, func(ctx context.Context, i int) ([]T, error) {
		own, _, err := client.Load(names[i])
		if err != nil {
			return nil, err
		}
		renew[i] = ending(own, names[i], time.Now()) != ""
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
			warnOfStale(c.ErrOrStderr(), names[i])
		}
	}
	if len(old) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "warning: your certificates for these sites have expired or expire soon: %s; "+
			"renew each with: roost operator renew --site NAME\n", strings.Join(old, ", "))
	}
	return answers, nil
}

// atEverySite sends the same request to all known sites and prints the answers.
func atEverySite[T any](
	c *cobra.Command, format string, table func([]T) Table, read func(context.Context, *client.Client) ([]T, error),
) error {
	found, err := everySite(c, read)
	if err != nil {
		return err
	}
	return found.print(c, format, table)
}

// ask reads from sites concurrently, each with a timeout.
func ask[T any](ctx context.Context, names []string, read func(context.Context, int) ([]T, error)) survey[T] {
	answers := make(survey[T], len(names))
	var group errgroup.Group
	group.SetLimit(surveyWidth)
	for i, name := range names {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, surveyLimit)
			defer cancel()
			items, err := read(ctx, i)
			answers[i] = answer[T]{name, items, err}
			return nil
		})
	}
	_ = group.Wait() // what failed is in the answers
	return answers
}

// print writes one table, or one list of records, each with its site. It returns [Unanswered] if a site is missing.
func (s survey[T]) print(c *cobra.Command, format string, table func([]T) Table) error {
	whole := table(nil)
	whole.Head = append([]string{"SITE"}, whole.Head...)
	whole.Rows = nil
	records, silent := []record{}, []record{}
	missing := &Unanswered{Sites: len(s)}
	for _, a := range s {
		if a.err != nil {
			why := briefly(a.err)
			silent = append(silent, record{a.site, map[string]string{"error": why}})
			missing.Missing = append(missing.Missing, fmt.Errorf("%s: %s", a.site, why))
			continue
		}
		for _, row := range table(a.items).Rows {
			whole.Rows = append(whole.Rows, append([]string{a.site}, row...))
		}
		for _, item := range a.items {
			records = append(records, record{a.site, item})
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

// record is the JSON object of a value, with the site as its first field.
type record struct {
	site  string
	value any
}

func (r record) MarshalJSON() ([]byte, error) {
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

// briefly shortens the reason why a site did not answer, because there may be dozens of them.
func briefly(err error) string {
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
