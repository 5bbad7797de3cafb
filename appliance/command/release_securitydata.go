package command

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/images/stall"
	"roost/images/vulnerability"
)

// securityData is the flags that select the data of Debian's security tracker, or the Go vulnerability database.
// Its JSON describes the data in a report.
type securityData struct {
	Source   string    `json:"source"`
	Modified time.Time `json:"modified"`
	Stale    bool      `json:"stale"` // older than --max-age

	suite  string
	maxAge cli.Duration
}

// downloadHint is the next step after any error of the data.
const downloadHint = "download it with curl -fRo tracker.json " + vulnerability.URL + ", and use --data tracker.json"

func (s *securityData) define(c *cobra.Command) {
	s.maxAge = cli.Duration(7 * 24 * time.Hour)
	c.Flags().StringVar(&s.Source, "data", "", "file or URL with the security tracker's JSON, plain or gzip")
	c.Flags().StringVar(&s.suite, "suite", "", "Debian suite, such as sid (default: that of the package base-files)")
	c.Flags().Var(&s.maxAge, "max-age", "age at which the security data is too old")
}

func (s *securityData) title() string {
	age := cli.ShortDuration(time.Since(s.Modified)) + " old"
	if s.inFuture() {
		age = "in the future"
	}
	return fmt.Sprintf("%s, of %s (%s)", s.Source, s.Modified.Format(time.DateOnly), age)
}

// inFuture allows for a day, because the FAT file system of a USB stick stores times without a zone.
func (s *securityData) inFuture() bool { return time.Until(s.Modified) > 24*time.Hour }

// image prepares a release for assess.
func (s *securityData) image(d *documents) (image *vulnerability.Image, err error) {
	if err = d.noSBOM; err == nil {
		image, err = vulnerability.NewImage(d.release.Inventory, s.suite)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot assess %s: %w", d.release, err)
	}
	return image, nil
}

// assess reads the data once, returns a report for each image, and warns if the data is old.
func (s *securityData) assess(c *cobra.Command, list ...*vulnerability.Image) (_ []*vulnerability.Report, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("cannot use the security data %s: %w; %s", s.Source, err, downloadHint)
		}
	}()
	body, err := s.open(c.Context())
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data, err := vulnerability.Read(body, list...)
	if err != nil {
		return nil, err
	}
	if !data.Modified.IsZero() && data.Modified.Before(s.Modified) { // a copy keeps the time in the gzip header
		s.Modified = data.Modified
	}
	s.Modified = s.Modified.UTC().Truncate(time.Second)
	reports := make([]*vulnerability.Report, len(list))
	for i, image := range list {
		reports[i], err = data.Assess(image)
		if err != nil {
			return nil, err
		}
	}
	age := time.Since(s.Modified)
	s.Stale = age > time.Duration(s.maxAge)
	if s.Stale {
		printWarning(c, fmt.Sprintf("the security data is %s old, so recent issues are missing; %s",
			cli.ShortDuration(age), downloadHint))
	}
	if s.inFuture() {
		printWarning(c, "the date of the security data is in the future, so its age is unknown; check this "+
			"computer's clock, or "+downloadHint)
	}
	for _, text := range reports[len(reports)-1].Warnings {
		printWarning(c, text)
	}
	return reports, nil
}

// open opens the file or URL, sets Modified, and removes a password from Source.
func (s *securityData) open(ctx context.Context) (io.ReadCloser, error) {
	s.Modified = time.Now()
	u, err := url.Parse(s.Source)
	if err != nil || !strings.HasPrefix(u.Scheme, "http") || u.Host == "" {
		info, err := os.Stat(s.Source)
		if err != nil {
			return nil, err
		}
		s.Modified = info.ModTime()
		return os.Open(s.Source)
	}
	s.Source = u.Redacted()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	// The tracker generates the export on demand, so the first byte can take a while.
	response, err := (&http.Client{Transport: stall.Transport(nil, 2*time.Minute)}).Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		_ = response.Body.Close()
		return nil, fmt.Errorf("the server responded with %s", response.Status)
	}
	if modified, err := http.ParseTime(response.Header.Get("Last-Modified")); err == nil {
		s.Modified = modified
	}
	return response.Body, nil
}
