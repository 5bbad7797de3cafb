package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

const (
	roundInterval  = 15 * time.Second // pause between two rounds of an agent
	requestTimeout = 5 * time.Second
	// reportTime is the longest time between two reports of a host: the pause, one request that times out, and the
	// probes. It is how long a controller waits for sightings, and how long one counts.
	reportTime = roundInterval + 3*requestTimeout

	maxResponse = 64 << 10 // bytes
)

// Site is a host's client for its site; client.Client implements it.
type Site interface {
	// URL returns the URL of the controller that responded last.
	URL() string
	// Reported reports whether that controller has accepted the host's last report, within the last d.
	Reported(d time.Duration) bool
	// Responds reports whether a controller of the site responds at a URL.
	Responds(ctx context.Context, url string) bool
}

// Agent reports to each controller without quorum which other controllers this host reaches. Hosts accept no
// connections, and one that an active controller serves would never contact an isolated one. So the agent asks the
// standby controllers regularly.
type Agent struct {
	Site        Site
	Controllers func() []string   // returns the last known URLs of the site
	Transport   http.RoundTripper // sends each request to the controller that it names
}

// Run works until ctx ends. It logs no failures, because a controller with quorum refuses its requests.
func (a *Agent) Run(ctx context.Context) error {
	for sleep.For(ctx, roundInterval) {
		a.Round(ctx)
	}
	return nil
}

// Round serves each controller once, except for the active one.
func (a *Agent) Round(ctx context.Context) {
	urls := a.Controllers()
	if len(urls) < 2 {
		return
	}
	var group sync.WaitGroup
	for _, url := range urls {
		if url != a.Site.URL() || !a.Site.Reported(roundInterval) {
			group.Go(func() { a.serve(ctx, url) })
		}
	}
	group.Wait()
}

func (a *Agent) serve(ctx context.Context, url string) {
	wanted, err := a.send(ctx, url, api.Sightings{})
	if err != nil || len(wanted.Controllers) == 0 {
		return
	}
	_, _ = a.send(ctx, url, a.probe(ctx, wanted.Controllers)) // the next round repeats it
}

func (a *Agent) probe(ctx context.Context, urls map[string]string) api.Sightings {
	out := api.Sightings{Responding: map[string]bool{}}
	var mu sync.Mutex // guards out
	var group sync.WaitGroup
	for host, url := range urls {
		group.Go(func() {
			responds := a.Site.Responds(ctx, url)
			mu.Lock()
			defer mu.Unlock()
			out.Responding[host] = responds
		})
	}
	group.Wait()
	return out
}

func (a *Agent) send(ctx context.Context, url string, in api.Sightings) (*api.WantedSightings, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/node/sightings", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := a.Transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponse)) // also of an error, to keep the connection
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("cannot send sightings: %s", response.Status)
	}
	wanted := &api.WantedSightings{}
	return wanted, json.Unmarshal(text, wanted)
}
