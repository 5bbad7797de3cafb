package command

import (
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"roost/appliance/client"
)

// connect returns a client for the site that --site selects.
func connect(c *cobra.Command) (*client.Client, error) {
	_, site, err := connectWithContext(c)
	return site, err
}

// connectWithContext is like connect, and also returns the site's context.
func connectWithContext(c *cobra.Command) (*client.Context, *client.Client, error) {
	name, err := c.Flags().GetString("site")
	if err != nil {
		return nil, nil, err
	}
	own, err := loadContext(c, name)
	if err != nil {
		return nil, nil, err
	}
	site, err := own.Client()
	if err == nil {
		site.OnStale(sync.OnceFunc(func() { warnStale(c.ErrOrStderr(), own.Site) }))
	}
	return own, site, err
}

// warnStale warns that a response came from a controller without quorum.
func warnStale(w io.Writer, site string) {
	fmt.Fprintf(w, "warning: the responding controller of site %s has no quorum; its data may be stale\n", site)
}
