package command

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/images/vulnerability"
)

// noGoData is the value of --go-data that leaves Go modules out.
const noGoData = "none"

const goDownloadHint = "download it with curl -fRO " + vulnerability.GoURL + ", and use --go-data vulndb.zip"

// assessModules adds the Go modules to a report, from the Go vulnerability database in s.Source. It warns if that is
// an old copy.
func (s *securityData) assessModules(c *cobra.Command, r *vulnerability.Report) error {
	if err := s.readModules(c.Context(), r); err != nil {
		return fmt.Errorf("cannot use the Go vulnerability database %s: %w; %s", s.Source, err, goDownloadHint)
	}
	s.Modified = s.Modified.UTC().Truncate(time.Second)
	age := time.Since(s.Modified)
	s.Stale = age > time.Duration(s.maxAge) && s.Source != vulnerability.GoURL // it does not change every week
	if s.Stale {
		printWarning(c, fmt.Sprintf("the Go vulnerability database is %s old, so recent issues are missing; %s",
			cli.ShortDuration(age), goDownloadHint))
	}
	return nil
}

func (s *securityData) readModules(ctx context.Context, r *vulnerability.Report) error {
	body, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	return r.AssessModules(body)
}
