package client

import (
	"net/http"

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
	if c.onStale != nil && response.Header.Get(api.StaleHeader) != "" {
		c.onStale()
	}
}
