package command

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/client"
)

// connect returns a client for the site that --site selects, and warns if the operator's certificate expires soon.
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
	if text := expiryWarning(own, name, time.Now()); text != "" {
		fmt.Fprintln(c.ErrOrStderr(), text)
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

// warnBefore is how long before expiry the certificate warning starts.
const warnBefore = 60 * 24 * time.Hour

// expiryWarning returns a warning if the certificate has expired or expires soon, and "" otherwise.
func expiryWarning(own *client.Context, site string, now time.Time) string {
	end := own.Expires()
	if end.IsZero() || now.Before(end.Add(-warnBefore)) {
		return ""
	}
	renew := "roost operator renew"
	if site != "" {
		renew += " --site " + site
	}
	if now.Before(end) {
		return fmt.Sprintf("warning: your certificate for site %s expires on %s; renew it with: %s",
			own.Site, day(end), renew)
	}
	return fmt.Sprintf(
		"warning: your certificate for site %s expired on %s; the site still accepts it; renew it with: %s",
		own.Site,
		day(end),
		renew,
	)
}

// siteFlag returns the --site flag that a suggested command needs to reach the same site.
func siteFlag(c *cobra.Command) string {
	if f := c.Flag("site"); f != nil && f.Changed {
		return " --site " + f.Value.String()
	}
	return ""
}
