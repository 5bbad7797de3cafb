package openstack

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// openDashboard does in a browser what an operator does: log in, look at the project, make a network by clicking, log
// out. The browser knows the site's authority as any other, so what it checks of the certificate is all that it ever
// checks.
func (s *site) openDashboard(ctx context.Context) error {
	logIn, err := e2e.HorizonLogin(s.Path("cloud"))
	if err != nil {
		return err
	}
	const address = lab.Controller
	site := "https://" + address
	const sessionCookie, stranger = "sessionid", "ERR_CERT_AUTHORITY_INVALID"
	if err := s.Browse(ctx, "stranger", chromedp.Navigate(site+"/")); err == nil ||
		!strings.Contains(err.Error(), stranger) {
		return fmt.Errorf("a browser that does not know the site says %v, want %s", err, stranger)
	}
	if err := e2e.TrustAuthority(ctx, s.Path("browser", "operator"), s.Path("cloud", "ca.crt")); err != nil {
		return err
	}
	start := time.Now()
	session := ""
	err = s.Browse(ctx, "operator",
		chromedp.Navigate(site+"/"),
		logIn,
		chromedp.Navigate(site+"/identity/"),
		chromedp.WaitVisible(`//td[normalize-space()="judge"]`),
		chromedp.Navigate(site+"/project/networks/"),
		chromedp.Click("#networks__action_create"),
		chromedp.SendKeys("#id_net_name", "clicked"),
		chromedp.Click(".button-next"),
		chromedp.SendKeys("#id_subnet_name", "clicked"),
		chromedp.SendKeys("#id_cidr", "192.168.9.0/24"),
		chromedp.Click(".button-next"),
		chromedp.Click(".button-final"),
		chromedp.WaitVisible(`//table[@id="networks"]//a[normalize-space()="clicked"]`),
		chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			have, err := cdp.Call(ctx, t, network.GetCookies, network.GetCookiesParams{})
			for _, c := range have.Cookies {
				if c.Name == sessionCookie {
					session = c.Value
				}
			}
			return err
		}),
		chromedp.Click(".user-menu > a"),
		chromedp.Click(`.user-menu a[href*="/auth/logout/"]`),
		chromedp.WaitVisible("#loginBtn"),
		chromedp.Func(func(ctx context.Context, t *chromedp.Target) error { // who kept the session has nothing
			_, err := cdp.Call(ctx, t, network.SetCookie, network.SetCookieParams{Name: sessionCookie,
				Value: session, URL: site + "/"})
			return err
		}),
		chromedp.Navigate(site+"/project/networks/"),
		chromedp.WaitVisible("#loginBtn"),
	)
	if err == nil && session == "" {
		err = errors.New("the dashboard keeps no session")
	}
	if err != nil {
		return err
	}
	s.Figure("a browser logs in, makes a network and logs out", e2e.Since(start))
	if err := s.openstack(ctx, nil, "network", "show", "clicked"); err != nil {
		return err
	}
	return s.openstack(ctx, nil, "subnet", "show", "clicked")
}
