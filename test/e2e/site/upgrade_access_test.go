package site

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
)

// limitedOperators are bob, an operator with an end date, and carl, who has one VM. Release 0.4 must admit neither.
type limitedOperators struct {
	site    *site
	entries []string       // their roles as the site stores them
	cookies []*http.Cookie // session of bob
}

func (l *limitedOperators) connect(name string) (*client.Client, error) {
	own, _, err := client.Load(name)
	if err != nil {
		return nil, err
	}
	return own.Client(func(c *client.Config) { c.Dial = l.site.Dial })
}

func (l *limitedOperators) file(name string) string { return l.site.Path(name + ".json") }

func (l *limitedOperators) add(ctx context.Context) error {
	s := l.site
	until := time.Now().AddDate(0, 0, 7).Format(time.DateOnly)
	for _, args := range [][]string{
		{"operator", "add", "bob", "--role", "operator", "--until", until, "--file", l.file("bob")},
		{"operator", "add", "carl", "--role", "operator", "--file", l.file("carl")},
		{"operator", "add", "dora", "--role", "admin", "--file", l.file("dora")},
		{"--site", l.file("bob"), "host", "list"},
	} {
		if err := s.Roost(ctx, args...); err != nil {
			return err
		}
	}
	if err := l.limitCarl(ctx); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"single VMs"}, "--site", l.file("carl"), "host", "list"); err != nil {
		return err
	}
	return l.signIn(ctx)
}

// limitCarl uses the API, because the verb needs a VM, and this site has none.
func (l *limitedOperators) limitCarl(ctx context.Context) error {
	admin, err := l.connect(l.file("dora"))
	if err != nil {
		return err
	}
	defer admin.Close()
	operators, err := admin.Operators(ctx)
	if err != nil {
		return err
	}
	for _, o := range operators {
		switch o.Name {
		case "carl":
			o.Role = api.RoleVMOperator
			o.VMs = []api.GrantedVM{{ID: "11111111-0000-0000-0000-000000000000", Name: "till"}}
			if _, err := admin.SetOperator(ctx, o); err != nil {
				return err
			}
			l.entries = append(l.entries, o.Rights().Encode())
		case "bob":
			l.entries = append(l.entries, o.Rights().Encode())
		}
	}
	return nil
}

func (l *limitedOperators) browser() *http.Client {
	jar, _ := cookiejar.New(nil) // it never fails
	return &http.Client{Jar: jar, Transport: &http.Transport{
		DialContext: l.site.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
}

func (l *limitedOperators) signIn(ctx context.Context) error {
	var link struct{ URL string }
	if err := l.site.Query(ctx, &link, "--site", l.file("bob"), "console"); err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, link.URL, nil)
	if err != nil {
		return err
	}
	browser := l.browser()
	response, err := browser.Do(request)
	if err != nil {
		return err
	}
	response.Body.Close()
	l.cookies = browser.Jar.Cookies(request.URL)
	return l.checkSession(ctx, link.URL, "hello")
}

// checkSession checks the first event that bob's browser receives from the controller of a sign-in link.
func (l *limitedOperators) checkSession(ctx context.Context, link, want string) error {
	base, _, _ := strings.Cut(link, "/enter/")
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/live", nil)
	if err != nil {
		return err
	}
	for _, cookie := range l.cookies {
		request.AddCookie(cookie)
	}
	response, err := l.browser().Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if line, err := bufio.NewReader(response.Body).ReadString('\n'); line != "event: "+want+"\n" {
		return errors.Join(err, fmt.Errorf("the browser receives %q, want the event %s", line, want))
	}
	return nil
}

// checkDenied has the previous release rewrite the site's operators, and then refuse both.
func (l *limitedOperators) checkDenied(ctx context.Context) error {
	s := l.site
	if err := s.Roost(ctx, "operator", "add", "dora", "--role", "reader"); err != nil {
		return err
	}
	var operators []api.Operator
	if err := s.Query(ctx, &operators, "operator", "list"); err != nil {
		return err
	}
	for _, entry := range l.entries {
		if !slices.ContainsFunc(operators, func(o api.Operator) bool { return o.Role == entry }) {
			return fmt.Errorf("no operator has the role %s: %+v", entry, operators)
		}
	}
	for _, name := range []string{"bob", "carl"} {
		for _, verb := range []string{"host list", "vm list", "vm restart till", "operator list", "console"} {
			args := append([]string{"--site", l.file(name)}, strings.Fields(verb)...)
			if err := s.Refused(ctx, []string{"it needs the role"}, args...); err != nil {
				return err
			}
		}
	}
	var link struct{ URL string }
	if err := s.Query(ctx, &link, "console"); err != nil {
		return err
	}
	if err := l.checkSession(ctx, link.URL, "over"); err != nil {
		return err
	}
	return s.Roost(ctx, "operator", "remove", "carl")
}
