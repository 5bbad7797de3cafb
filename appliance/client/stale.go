package client

import (
	"context"
	"net/http"
	"time"

	"roost/appliance/api"
)

var errNoQuorum = &api.Problem{
	Kind: api.Misdirected, Detail: "cannot change the site: it has no quorum",
	Hint: "power on the controllers that are off, or check their network; roost site status names them; " +
		api.RecoverQuorumHint,
}

// OnStale registers f to be called for each response of a controller without quorum, whose records may be stale. Call
// it before the first request.
func (c *Client) OnStale(f func()) { c.onStale = f }

func (c *Client) noteStale(response *http.Response) {
	if c.onStale != nil && isStale(response) {
		c.onStale()
	}
}

func isStale(response *http.Response) bool { return response.Header.Get(api.StaleHeader) != "" }

const (
	quorumSearch = 2 * time.Second  // timeout of a search for a controller with quorum
	quorumRetry  = 30 * time.Second // pause after a failed search
)

// preferQuorum repeats a read at the active controller, if there is one: the controller that sent the stale response
// may only be isolated from the others.
func (c *Client) preferQuorum(over *http.Client, request *http.Request, stale *http.Response) (*http.Response, error) {
	if last := c.searched.Load(); last != nil && time.Since(*last) < quorumRetry {
		return stale, nil
	}
	ctx, cancel := context.WithTimeout(request.Context(), quorumSearch)
	defer cancel()
	others := c.controllers.endpoints()[1:]
	found := make(chan string, len(others))
	for _, other := range others {
		go func() { found <- c.activeAt(ctx, other) }()
	}
	for range others {
		if active := <-found; active != "" {
			stale.Body.Close()
			c.controllers.prefer(active)
			again := request.Clone(request.Context())
			again.URL.Host = active
			return over.Do(again)
		}
	}
	c.searched.Store(new(time.Now()))
	return stale, nil
}

// activeAt asks the controller at address for the active controller, and returns its address or "".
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
	active, _ := redirect(response)
	return active
}
