package support

import (
	"context"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
)

// part holds the files of a bundle that one goroutine has fetched, until they are written.
type part struct {
	*Collector
	files   []file
	missing []string
}

type file struct {
	name    string
	content []byte
}

func directoryOf(h *api.Host) string { return "hosts/" + h.Name + "/" }

// records adds a host's inventory and configuration, and its BMC and sensors if it has them.
func (p *part) records(ctx context.Context, h *api.Host) {
	dir := directoryOf(h)
	p.json(ctx, dir+"inventory.json", func(ctx context.Context) (any, error) { return p.Site.Inventory(ctx, h.ID) })
	p.json(ctx, dir+"config.json", func(ctx context.Context) (any, error) { return p.Site.Config(ctx, h.ID) })
	limited, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if b, err := p.Site.BMC(limited, h.ID); err == nil {
		p.json(ctx, dir+"bmc.json", func(context.Context) (any, error) { return b, nil })
	}
	if sensors, err := p.Site.Sensors(limited, h.ID); err == nil {
		p.json(ctx, dir+"sensors.json", func(context.Context) (any, error) { return sensors, nil })
	}
}

// journals adds the journals of a host that is in service.
func (p *part) journals(ctx context.Context, h *api.Host) {
	dir := directoryOf(h)
	if h.Phase != api.InService {
		return
	}
	if h.Availability == api.Offline {
		p.addMissing(dir+"journal", fmt.Errorf("the host is offline: %s", h.Reason))
		return
	}
	for _, priority := range []string{"err", "warning", "info"} { // each priority includes the more severe ones
		if !p.journal(ctx, h, dir+"journal-"+priority+".txt", priority) {
			return
		}
	}
}

// journal adds the most recent lines of a priority. It reports whether the host responded. Journals share the link, so
// one may take any time while its lines keep arriving.
func (p *part) journal(ctx context.Context, h *api.Host, name, priority string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(journalTimeout, cancel)
	var text strings.Builder
	query := api.JournalQuery{Priority: priority, Since: p.Now().Add(-day), Lines: maxLines}
	err := p.Site.Journal(ctx, h.ID, query, func(line *api.JournalLine) error {
		silence.Reset(journalTimeout)
		fmt.Fprintf(&text, "%s %s %s[%d]: %s\n",
			line.Time.UTC().Format(time.RFC3339), line.Priority, line.Source, line.PID, line.Message)
		return nil
	})
	if timedOut := !silence.Stop(); timedOut && err != nil {
		err = fmt.Errorf("no line has arrived for %v", journalTimeout)
	}
	if err != nil {
		p.addMissing(name, err)
	}
	p.files = append(p.files, file{name, []byte(Scrub(text.String()))})
	return err == nil
}

// json adds the result of fetch as a JSON file.
func (p *part) json(ctx context.Context, name string, fetch func(context.Context) (any, error)) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	value, err := fetch(ctx)
	if err != nil {
		p.addMissing(name, err)
		return
	}
	text, err := encode(value)
	if err != nil {
		p.addMissing(name, err)
		return
	}
	p.files = append(p.files, file{name, append(text, '\n')})
}

func (p *part) addMissing(name string, err error) {
	p.missing = append(p.missing, name+": "+Scrub(err.Error()))
}
