// Package support collects a support bundle: one archive with the site's status, hosts, configurations, updates,
// alarms, events, receivers and audit log, the state of Ceph, pods and VMs, and the journals of the last 24 hours.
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
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
)

const (
	requestTimeout = 20 * time.Second // timeout for one request
	journalTimeout = time.Minute      // timeout for the next line of a journal
	parallelHosts  = 8                // a site allows 64 readers of journals
	maxLines       = 5000             // per host and priority
	maxEvents      = 5000
	day            = 24 * time.Hour
)

// Collector writes support bundles. Site and Now are required.
type Collector struct {
	Site *client.Client
	Now  func() time.Time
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
	a.addHosts(ctx, hosts, (*part).records)
	a.addComponents(ctx, hosts)
	a.addHosts(ctx, hosts, (*part).journals) // separately, so that they cannot delay the records on a slow link
}

// addHosts adds the parts that collect fills, one for each host. It asks several hosts at a time.
func (a *archive) addHosts(ctx context.Context, hosts []api.Host, collect func(*part, context.Context, *api.Host)) {
	for group := range slices.Chunk(hosts, parallelHosts) {
		parts := make([]*part, len(group))
		var collecting sync.WaitGroup
		for i := range group {
			parts[i] = &part{Collector: a.Collector}
			collecting.Go(func() { collect(parts[i], ctx, &group[i]) })
		}
		collecting.Wait()
		for _, p := range parts {
			a.add(p)
		}
	}
}

// json adds the result of fetch as a JSON file.
func (a *archive) json(ctx context.Context, name string, fetch func(context.Context) (any, error)) {
	p := &part{Collector: a.Collector}
	p.json(ctx, name, fetch)
	a.add(p)
}

func (a *archive) add(p *part) {
	a.missing = append(a.missing, p.missing...)
	for _, f := range p.files {
		a.file(f.name, f.content)
	}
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
