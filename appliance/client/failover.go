package client

import "slices"

// TryNextController sends the next request to another controller, if one is known. Repeated calls cycle through all of
// them, even if some are unreachable or redirect to the current one.
func (c *Client) TryNextController() {
	known := c.controllers.endpoints()
	if others := known[1:]; len(others) > 0 {
		slices.Sort(others)
		c.controllers.prefer(others[c.controllers.skips.Add(1)%uint64(len(others))])
	}
}
