package client

import "slices"

// TryNextController sends the next request to another controller, if one is known. Repeated calls go through all of
// them, even if some are unreachable or refer back to the present one.
func (c *Client) TryNextController() {
	known := c.controllers.places()
	if others := known[1:]; len(others) > 0 {
		slices.Sort(others)
		c.controllers.stay(others[c.controllers.skips.Add(1)%uint64(len(others))])
	}
}
