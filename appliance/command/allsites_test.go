package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

// TestAllSitesQueryIsBounded queries 60 sites, some of which hang. The query takes one timeout in total, and the
// other results are in order.
func TestAllSitesQueryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names []string
		for i := range 60 {
			names = append(names, fmt.Sprintf("site-%02d", i))
		}
		begin := time.Now()
		found := queryConcurrently(t.Context(), names, func(ctx context.Context, i int) ([]api.Host, error) {
			if i%10 == 0 {
				<-ctx.Done()
				return nil, &url.Error{Op: "Get", URL: "https://10.0.0.1:7443/v1/hosts", Err: ctx.Err()}
			}
			time.Sleep(time.Second)
			return []api.Host{{Name: fmt.Sprint("host-", i)}}, nil
		})
		if took := time.Since(begin); took != siteTimeout {
			t.Errorf("it takes %s", took)
		}
		c := &cobra.Command{}
		out := &strings.Builder{}
		c.SetOut(out)
		var missing *cli.PartialError
		if err := found.print(c, "table", hostTable); !errors.As(err, &missing) || len(missing.Missing) != 6 ||
			!strings.HasPrefix(err.Error(), "6 of 60 sites did not respond:\n  site-00: request to 10.0.0.1:7443 timed out\n") {
			t.Errorf("it ends with %v", err)
		}
		lines := strings.Split(out.String(), "\n")
		if !strings.HasPrefix(lines[0], "SITE     NAME ") || !strings.HasPrefix(lines[1], "site-01  host-1 ") ||
			len(lines) != 56 {
			t.Errorf("it prints\n%s", out)
		}
		out.Reset()
		_ = found.print(c, "json", hostTable) // the same error
		var records []struct{ Site, Name, Error string }
		if err := json.Unmarshal([]byte(out.String()), &records); err != nil || len(records) != 60 ||
			records[0].Site != "site-01" || records[0].Name != "host-1" || records[59].Site != "site-50" ||
			records[59].Error == "" {
			t.Errorf("%v\n%s", err, out)
		}
	})
}

func TestShortError(t *testing.T) {
	request := func(err error) error {
		return fmt.Errorf("cannot reach controller: %w; see that it is on",
			&url.Error{Op: "Get", URL: "https://10.0.0.1:7443/v1/site", Err: err})
	}
	for want, err := range map[string]error{
		"cannot reach 10.0.0.1:7443: connection refused": request(&net.OpError{
			Op: "dial", Err: errors.New("connection refused"),
		}),
		"request to 10.0.0.1:7443 timed out": request(context.DeadlineExceeded),
		"cannot do this as operator/bob": &api.Problem{
			Kind: api.Denied, Detail: "cannot do this as operator/bob", Hint: "ask ann",
		},
		"cannot read context file": errors.New("cannot read context file"),
	} {
		if got := shortError(err); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}
