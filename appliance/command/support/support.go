// Package support collects what somebody needs who helps with a site, in one archive: the records of the site, of its
// hosts, configurations and updates, alarms, events, receivers, the audit record, and the journals of the last day.
//
// Promises: the archive has no secrets that the site knows, and none that journals show in a known form; it is
// complete for everything that answers, and its file errors.txt names the rest.
//
// Rejected: a program on each host that collects files, which needs rights that no operator has, and fails when the
// host does; passing the files on as they are and trusting the reader.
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
	callLimit    = 20 * time.Second // for one request
	journalLimit = time.Minute      // for one journal
	mostLines    = 5000             // of one priority of one host
	mostEvents   = 5000
	day          = 24 * time.Hour
)

// Collector writes archives. Site and Now are needed.
type Collector struct {
	Site *client.Client
	Now  func() time.Time
	Tell func(string) // gets the name of each part before it is fetched; nil: nobody wants to know
}

// Write writes an archive, a compressed tar file. It returns what did not answer, which is no error.
func (c *Collector) Write(ctx context.Context, w io.Writer) (missing []string, err error) {
	packed := gzip.NewWriter(w)
	a := &archive{Collector: c, tar: tar.NewWriter(packed)}
	a.json(ctx, "versions.json", func(context.Context) (any, error) { return client.ThisProgram(), nil })
	a.json(ctx, "site.json", func(ctx context.Context) (any, error) { return c.Site.Site(ctx) })
	if len(a.missing) == 0 {
		a.site(ctx)
	}
	if len(a.missing) > 0 {
		a.file("errors.txt", []byte(strings.Join(a.missing, "\n")+"\n"))
	}
	for _, end := range []func() error{a.tar.Close, packed.Close, ctx.Err} {
		if err := end(); a.err == nil {
			a.err = err
		}
	}
	if a.err != nil {
		return nil, fmt.Errorf("cannot write archive: %w", a.err)
	}
	return a.missing, nil
}

// archive is one in the making.
type archive struct {
	*Collector
	tar     *tar.Writer
	stale   bool // the site has no quorum
	missing []string
	err     error // the first one of writing; nothing is written after it
}

// site adds what a site that answers has.
func (a *archive) site(ctx context.Context) {
	c := a.Collector
	a.json(ctx, "status.json", func(ctx context.Context) (any, error) {
		status, err := c.Site.Status(ctx)
		a.stale = err == nil && status.Stale
		return status, err
	})
	if a.stale {
		a.file("stale.txt", []byte("The controller that answered had no quorum. These records may be stale.\n"))
	}
	a.json(ctx, "alarms.json", func(ctx context.Context) (any, error) {
		list, _, err := c.Site.Alarms(ctx, true)
		return list, err
	})
	a.json(ctx, "events.json", func(ctx context.Context) (any, error) {
		list, _, err := c.Site.Events(ctx, "", time.Time{}, mostEvents)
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
	if h.Phase != api.InService {
		return
	}
	if h.Availability == api.Offline {
		a.miss(dir+"journal", fmt.Errorf("the host is offline: %s", h.Reason))
		return
	}
	for _, priority := range []string{"err", "warning", "info"} { // each has those before it
		if !a.journal(ctx, h, dir+"journal-"+priority+".txt", priority) {
			return
		}
	}
}

// journal adds the last lines of a priority. It reports whether the host answered.
func (a *archive) journal(ctx context.Context, h *api.Host, name, priority string) bool {
	a.tell(name)
	ctx, cancel := context.WithTimeout(ctx, journalLimit)
	defer cancel()
	var text strings.Builder
	query := api.JournalQuery{Priority: priority, Since: a.Now().Add(-day), Lines: mostLines}
	err := a.Site.Journal(ctx, h.ID, query, func(line *api.JournalLine) error {
		fmt.Fprintf(&text, "%s %s %s[%d]: %s\n",
			line.Time.UTC().Format(time.RFC3339), line.Priority, line.Source, line.PID, line.Message)
		return nil
	})
	if err != nil {
		a.miss(name, err)
	}
	a.file(name, []byte(Scrub(text.String())))
	return err == nil
}

// json adds what fetch returns.
func (a *archive) json(ctx context.Context, name string, fetch func(context.Context) (any, error)) {
	a.tell(name)
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	value, err := fetch(ctx)
	if err != nil {
		a.miss(name, err)
		return
	}
	text, err := encode(value)
	if err != nil {
		a.miss(name, err)
		return
	}
	a.file(name, append(text, '\n'))
}

func (a *archive) tell(name string) {
	if a.Tell != nil {
		a.Tell(name)
	}
}

func (a *archive) miss(name string, err error) {
	a.missing = append(a.missing, name+": "+Scrub(err.Error()))
}

func (a *archive) file(name string, content []byte) {
	if a.err != nil {
		return
	}
	header := &tar.Header{Name: "support/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: a.Now()}
	if a.err = a.tar.WriteHeader(header); a.err == nil {
		_, a.err = a.tar.Write(content)
	}
}
