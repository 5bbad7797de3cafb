// Package support collects a support bundle: one archive with the site's status, hosts, configurations, updates,
// alarms, events, receivers and audit log, and the journals of the last 24 hours.
//
// Promises: the bundle contains no secret that the site stores, and none that appears in a journal in a recognized
// format. It includes every item that could be fetched, and errors.txt lists the others.
//
// Rejected: a file collector on each host, which needs privileges that no operator has and fails when the host does;
// sharing unredacted files and trusting the recipient.
package support

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
)

const (
	requestTimeout = 20 * time.Second // timeout for one request
	journalTimeout = time.Minute      // timeout for one journal
	maxLines       = 5000             // per host and priority
	maxEvents      = 5000
	day            = 24 * time.Hour
)

// Collector writes support bundles. Site and Now are required.
type Collector struct {
	Site     *client.Client
	Now      func() time.Time
	Progress func(string) // callback, if set, with the name of each item before it is fetched
}

// Write writes a bundle as a gzip-compressed tar file. It returns the items that could not be fetched, which are not
// an error.
func (c *Collector) Write(ctx context.Context, w io.Writer) (missing []string, err error) {
	compressed := gzip.NewWriter(w)
	a := &archive{Collector: c, tar: tar.NewWriter(compressed)}
	a.json(ctx, "versions.json", func(context.Context) (any, error) { return client.ThisProgram(), nil })
	a.json(ctx, "site.json", func(ctx context.Context) (any, error) { return c.Site.Site(ctx) })
	if len(a.missing) == 0 {
		a.site(ctx)
	}
	if len(a.missing) > 0 {
		a.file("errors.txt", []byte(strings.Join(a.missing, "\n")+"\n"))
	}
	for _, end := range []func() error{a.tar.Close, compressed.Close, ctx.Err} {
		if err := end(); a.err == nil {
			a.err = err
		}
	}
	if a.err != nil {
		return nil, fmt.Errorf("cannot write archive: %w", a.err)
	}
	return a.missing, nil
}

// archive is a bundle that is being written.
type archive struct {
	*Collector
	tar     *tar.Writer
	stale   bool // the site has no quorum
	missing []string
	err     error // the first write error; nothing is written after it
}

// site adds the records of a reachable site.
func (a *archive) site(ctx context.Context) {
	c := a.Collector
	a.json(ctx, "status.json", func(ctx context.Context) (any, error) {
		status, err := c.Site.Status(ctx)
		a.stale = err == nil && status.Stale
		return status, err
	})
	if a.stale {
		a.file("stale.txt", []byte("The responding controller had no quorum. These records may be stale.\n"))
	}
	a.json(ctx, "alarms.json", func(ctx context.Context) (any, error) {
		list, _, err := c.Site.Alarms(ctx, true)
		return list, err
	})
	a.json(ctx, "events.json", func(ctx context.Context) (any, error) {
		list, _, err := c.Site.Events(ctx, "", time.Time{}, maxEvents)
		return list, err
	})
	a.json(ctx, "receivers.json", func(ctx context.Context) (any, error) { return c.Site.Receivers(ctx) })
	a.json(ctx, "config.json", func(ctx context.Context) (any, error) { return c.Site.SiteConfig(ctx, 0) })
	a.json(ctx, "revisions.json", func(ctx context.Context) (any, error) { return c.Site.SiteRevisions(ctx) })
	a.json(ctx, "releases.json", func(ctx context.Context) (any, error) { return c.Site.Releases(ctx) })
	a.json(ctx, "updates.json", func(ctx context.Context) (any, error) {
		list, _, err := c.Site.Updates(ctx)
		return list, err
	})
	a.json(ctx, "audit.json", func(ctx context.Context) (any, error) {
		list, _, err := c.Site.Audit(ctx)
		return list, err
	})
	var hosts []api.Host
	a.json(ctx, "hosts.json", func(ctx context.Context) (any, error) {
		var err error
		hosts, _, err = c.Site.Hosts(ctx)
		return hosts, err
	})
	for _, h := range hosts {
		a.host(ctx, &h)
	}
}

func (a *archive) host(ctx context.Context, h *api.Host) {
	dir := "hosts/" + h.Name + "/"
	a.json(ctx, dir+"inventory.json", func(ctx context.Context) (any, error) { return a.Site.Inventory(ctx, h.ID) })
	a.json(ctx, dir+"config.json", func(ctx context.Context) (any, error) { return a.Site.Config(ctx, h.ID) })
	a.bmc(ctx, h, dir)
	if h.Phase != api.InService {
		return
	}
	if h.Availability == api.Offline {
		a.addMissing(dir+"journal", fmt.Errorf("the host is offline: %s", h.Reason))
		return
	}
	for _, priority := range []string{"err", "warning", "info"} { // each priority includes the more severe ones
		if !a.journal(ctx, h, dir+"journal-"+priority+".txt", priority) {
			return
		}
	}
}

// bmc adds the BMC and the sensors of a host that has them.
func (a *archive) bmc(ctx context.Context, h *api.Host, dir string) {
	limited, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if b, err := a.Site.BMC(limited, h.ID); err == nil {
		a.json(ctx, dir+"bmc.json", func(context.Context) (any, error) { return b, nil })
	}
	if sensors, err := a.Site.Sensors(limited, h.ID); err == nil {
		a.json(ctx, dir+"sensors.json", func(context.Context) (any, error) { return sensors, nil })
	}
}

// journal adds the most recent lines of a priority. It reports whether the host responded.
func (a *archive) journal(ctx context.Context, h *api.Host, name, priority string) bool {
	a.progress(name)
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	var text strings.Builder
	query := api.JournalQuery{Priority: priority, Since: a.Now().Add(-day), Lines: maxLines}
	err := a.Site.Journal(ctx, h.ID, query, func(line *api.JournalLine) error {
		fmt.Fprintf(&text, "%s %s %s[%d]: %s\n",
			line.Time.UTC().Format(time.RFC3339), line.Priority, line.Source, line.PID, line.Message)
		return nil
	})
	if err != nil {
		a.addMissing(name, err)
	}
	a.file(name, []byte(Scrub(text.String())))
	return err == nil
}

// json adds the result of fetch as a JSON file.
func (a *archive) json(ctx context.Context, name string, fetch func(context.Context) (any, error)) {
	a.progress(name)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	value, err := fetch(ctx)
	if err != nil {
		a.addMissing(name, err)
		return
	}
	text, err := encode(value)
	if err != nil {
		a.addMissing(name, err)
		return
	}
	a.file(name, append(text, '\n'))
}

func (a *archive) progress(name string) {
	if a.Progress != nil {
		a.Progress(name)
	}
}

func (a *archive) addMissing(name string, err error) {
	a.missing = append(a.missing, name+": "+Scrub(err.Error()))
}

func (a *archive) file(name string, content []byte) {
	if a.err != nil {
		return
	}
	header := &tar.Header{Name: "support/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: a.Now()}
	a.err = a.tar.WriteHeader(header)
	if a.err == nil {
		_, a.err = a.tar.Write(content)
	}
}
