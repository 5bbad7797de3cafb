package client

import (
	"context"
	"net/http"
	"time"

	"roost/appliance/api"
)

var errNoQuorum = &api.Problem{
	Kind: api.Misdirected, Detail: "cannot change the site: it has no quorum",
	Hint: "switch on the controllers that are off, or check their network; roost site status names them",
}

// OnStale has f called for each response of a controller without quorum, whose records may be stale. Call it before the
// first request.
func (c *Client) OnStale(f func()) { c.onStale = f }

func (c *Client) noteStale(response *http.Response) {
	if c.onStale != nil && isStale(response) {
		c.onStale()
	}
}

func isStale(response *http.Response) bool { return response.Header.Get(api.StaleHeader) != "" }

const (
	quorumSearch = 2 * time.Second  // for a controller that has quorum
	quorumRetry  = 30 * time.Second // after a search that found none
)

// preferQuorum repeats a read at the active controller, if there is one: the controller that sent the stale response
// may only be isolated from the others.
func (c *Client) preferQuorum(over *http.Client, request *http.Request, stale *http.Response) (*http.Response, error) {
	if last := c.searched.Load(); last != nil && time.Since(*last) < quorumRetry {
		return stale, nil
	}
	ctx, cancel := context.WithTimeout(request.Context(), quorumSearch)
	defer cancel()
	others := c.controllers.places()[1:]
	found := make(chan string, len(others))
	for _, other := range others {
		go func() { found <- c.activeAt(ctx, other) }()
	}
	for range others {
		if active := <-found; active != "" {
			stale.Body.Close()
			c.controllers.stay(active)
			again := request.Clone(request.Context())
			again.URL.Host = active
			return over.Do(again)
		}
	}
	c.searched.Store(new(time.Now()))
	return stale, nil
}

// activeAt returns the address of the active controller as the one at address knows it; empty if it knows none.
func (c *Client) activeAt(ctx context.Context, address string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/v1/site/status", nil)
	if err != nil {
		return ""
	}
	request.Header.Set("User-Agent", c.agent)
	response, err := c.plain.send(request, address, false)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK && !isStale(response) {
		return address
	}
	active, _ := referral(response)
	return active
}
