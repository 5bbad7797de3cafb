// Package hubclient is a person's access to a hub, and through it to the sites of a fleet.
//
// The hub is not trusted. The login pins the fleet key, and keeps the newest charter and list of people that this
// computer has seen, with the changes of the earlier lists. A site's root certificate is used only if an admin has
// signed its admission.
package hubclient

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/trust"
	"roost/images/durable"
	"roost/images/filesystem"
)

// Login is the stored access to a fleet.
type Login struct {
	Fleet     string             `json:"fleet"` // public fleet key
	Documents api.FleetDocuments `json:"documents"`
	// Key changes of all lists of people that this computer has seen.
	Changes api.KeyChanges `json:"changes,omitempty"`
}

// LoginOf returns the login that stores a fleet.
func LoginOf(f *charter.Fleet) *Login {
	return &Login{Fleet: f.Charter.Fleet, Documents: f.Documents, Changes: f.Changes}
}

// Open returns the verified documents of the login.
func (l *Login) Open() (*charter.Fleet, error) {
	f, err := charter.Open(l.Fleet, l.Documents)
	if err != nil {
		return nil, err
	}
	return f.Remember(l.Changes), nil
}

// Shares reports whether the login is for the same fleet, possibly with an earlier or a later fleet key.
func (l *Login) Shares(f *charter.Fleet) bool {
	own, err := l.Open()
	return f.HadKey(l.Fleet) || err == nil && own.HadKey(f.Charter.Fleet)
}

// ErrNoLogin means that this computer is not logged in to a hub.
var ErrNoLogin = errors.New("cannot find a hub: log in with roost hub login, or create one with roost hub init")

// loginPath is in a subdirectory, because every JSON file beside the user's key is the context of a site.
func loginPath() (string, error) {
	key, err := client.KeyPath()
	return filepath.Join(filepath.Dir(key), "hub", "login.json"), err
}

// Load reads the user's login.
func Load() (*Login, error) {
	path, err := loginPath()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoLogin
	}
	l := &Login{}
	if err == nil {
		err = json.Unmarshal(text, l)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	return l, nil
}

// Save replaces the user's login.
func (l *Login) Save() error {
	path, err := loginPath()
	if err != nil {
		return err
	}
	text, _ := json.Marshal(l) // it has only plain values
	if err := filesystem.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("cannot save login: %w", err)
	}
	next, err := filesystem.CreateTemp(filepath.Dir(path), "login") // other commands may save concurrently
	if err != nil {
		return fmt.Errorf("cannot save login: %w", err)
	}
	defer os.Remove(next.Name()) // unless it was moved
	_, err = next.Write(text)
	if err = errors.Join(err, next.Close()); err != nil {
		return fmt.Errorf("cannot save login: %w", err)
	}
	return durable.Move(next.Name(), path)
}

type routeKey struct{}

// WithRoute returns a context in which [Route] returns another way, such as a simulated network.
func WithRoute(ctx context.Context, route link.Route) context.Context {
	return context.WithValue(ctx, routeKey{}, route)
}

// Route returns the way from a person's computer to a hub.
func Route(ctx context.Context) link.Route {
	if route, ok := ctx.Value(routeKey{}).(link.Route); ok {
		return route
	}
	return link.Route{Proxy: http.ProxyFromEnvironment}
}

// Client is a connection to a hub.
type Client struct {
	*link.Client
	Fleet *charter.Fleet    // the newest documents
	Key   *ecdsa.PrivateKey // the person's
	// Stored is the version of the hub's list of people, which is older than that of Fleet after a restore.
	Stored api.DocumentVersion

	own *tls.Certificate
}

// Connect connects with a person's key, and takes the hub's documents if they are newer than those of the login. It
// reports whether it has changed the login.
func Connect(ctx context.Context, l *Login, key *ecdsa.PrivateKey, route link.Route) (*Client, bool, error) {
	return connect(ctx, l, key, route, false)
}

// ConnectUnlisted is [Connect] for a key that the fleet may not list. The hub then offers only its charter.
func ConnectUnlisted(ctx context.Context, l *Login, key *ecdsa.PrivateKey, route link.Route) (*Client, bool, error) {
	return connect(ctx, l, key, route, true)
}

func connect(
	ctx context.Context, l *Login, key *ecdsa.PrivateKey, route link.Route, unlisted bool,
) (_ *Client, newer bool, err error) {
	cert, err := certificate.SelfSign(key, "person", "fleet", time.Now())
	if err != nil {
		return nil, false, err
	}
	c := &Client{Key: key, own: &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}}
	c.Fleet, err = l.Open()
	if err != nil {
		return nil, false, err
	}
	known := c.Fleet
	err = c.refresh(ctx, route, unlisted)
	for _, base := range known.Charter.URLs {
		if !errors.Is(err, link.ErrUnknownKey) {
			break
		}
		offered, _ := route.Charter(ctx, base) // without one, the first error remains
		if next, refusal := known.With(api.FleetDocuments{Charter: offered}); refusal == nil && next != known {
			c.Fleet = next
			err = c.refresh(ctx, route, unlisted)
		}
	}
	if err != nil {
		return nil, false, err
	}
	*l = *LoginOf(c.Fleet)
	return c, c.Fleet != known, nil
}

func (c *Client) refresh(ctx context.Context, route link.Route, unlisted bool) error {
	config := c.Fleet.Link(route, c.own)
	config.Frames = link.PersonFrames
	c.Client = link.NewClient(config)
	var offered api.FleetDocuments
	err := c.Do(ctx, http.MethodGet, "/v1/documents", nil, &offered)
	if unlisted && api.Denied.In(err) {
		err = c.Do(ctx, http.MethodGet, "/charter", nil, &offered.Charter)
	}
	if err != nil {
		c.Close()
		return err
	}
	if own := c.Fleet.Documents.Charter; offered.Charter.Version().Compare(own.Version()) < 0 {
		// The hub was restored, and refuses what is signed under this charter.
		_ = c.Do(ctx, http.MethodPut, "/charter", own, nil)
	}
	c.Stored = offered.People.Version()
	newer := offered.NewerThan(offered.Versions(), c.Fleet.Documents.Versions())
	// The hub may still have a list of people whose signer is no longer an admin, which grants nothing.
	for _, d := range []api.FleetDocuments{{Charter: newer.Charter}, {People: newer.People}} {
		if next, err := c.Fleet.With(d); err == nil {
			c.Fleet = next
		}
	}
	return nil
}

// Admission verifies that a site which the hub has listed is the one that an admin admitted under this name.
func (c *Client) Admission(site *api.FleetSite, name string) (*api.Admission, error) {
	a, err := c.Fleet.Admission(site.Documents.Admission, api.DocumentVersion{})
	if err == nil && a.Name != name {
		err = fmt.Errorf("its admission is for site %s", a.Name)
	}
	if signed := site.Documents.Admission; err != nil && signed != nil && site.State != api.SiteRemoved &&
		!slices.ContainsFunc(c.Fleet.Charter.Admins, func(p api.Person) bool { return p.Key == signed.Key }) {
		err = fmt.Errorf("%w; roost hub charter shows an admin how to sign it again", err)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot trust the hub's record of site %s: %w", name, err)
	}
	return a, nil
}

// Site returns the context of a site that is reached through the hub. Its TLS connections end at the site.
// The name SITE/CONTROLLER selects one of its controllers without quorum.
func (c *Client) Site(ctx context.Context, name string) (*client.Context, error) {
	name, controller, selects := strings.Cut(name, "/")
	site, err := Get[api.FleetSite](ctx, c, SitePath(name)+"?orders=false")
	if err != nil {
		return nil, err
	}
	if !selects {
		return c.siteContext(&site, name, "")
	}
	for _, l := range site.DiagnosticLinks {
		if l.Name == controller {
			return c.siteContext(&site, name, l.Host)
		}
	}
	return nil, fmt.Errorf("cannot reach %q of site %s: the hub has no link to a controller without quorum of that "+
		"name; roost fleet show %[2]s lists them, and --site hub:%[2]s reaches the active one", controller, name)
}

// SiteClient returns a client of a site that was listed with its admission. It sends no request. Each request needs a
// deadline, because the connection is not probed: Go's timer for that would keep thousands of closed ones in memory.
func (c *Client) SiteClient(site *api.FleetSite) (*client.Client, error) {
	own, err := c.siteContext(site, site.Name, "")
	if err != nil {
		return nil, err
	}
	return own.Client(func(config *client.Config) { config.PingAfter = -1 })
}

// siteContext returns a context whose calls reach the controller with a host ID. If that is empty, the hub chooses.
func (c *Client) siteContext(site *api.FleetSite, name, host string) (*client.Context, error) {
	admission, err := c.Admission(site, name)
	if err != nil {
		return nil, err
	}
	key, err := trust.EncodeKey(c.Key)
	return &client.Context{
		Site: name, URL: "https://" + name + ".fleet.roost.internal", Root: admission.Root,
		Certificate: certificate.Encode(c.own.Leaf), Key: string(key),
		Retired: slices.Concat(admission.Retired, site.Retired), // a false entry of the hub can only deny access
		Call: func(ctx context.Context, target string) (net.Conn, error) {
			query := url.Values{"target": {target}}
			if host != "" {
				query.Set("controller", host)
			}
			return c.Call(ctx, SitePath(name)+"/calls?"+query.Encode())
		},
	}, err
}

// Admit signs an admission, as [Client.SignAdmission] does, and sends it to the hub.
func (c *Client) Admit(ctx context.Context, a api.Admission, after api.DocumentVersion) (*api.SignedDocument, error) {
	signed, err := c.SignAdmission(a, after)
	if err != nil {
		return nil, err
	}
	return signed, c.SendAdmission(ctx, signed)
}

// SignAdmission sets the header and the site ID of an admission, and signs it. after is the version of the admission
// that it replaces, if any.
func (c *Client) SignAdmission(a api.Admission, after api.DocumentVersion) (*api.SignedDocument, error) {
	id, err := trust.RootFingerprint(a.Root)
	if err != nil {
		return nil, err
	}
	a.DocumentHeader = c.Fleet.Header(after, time.Now())
	a.Site = id.Hex()
	return charter.Sign(&a, c.Key)
}

// SendAdmission adds a site to the hub, or changes its name or group.
func (c *Client) SendAdmission(ctx context.Context, signed *api.SignedDocument) error {
	return c.Do(ctx, http.MethodPut, "/v1/documents", api.FleetDocuments{Admission: signed}, nil)
}

// Publish signs a list of people, and sends it to the hub together with the charter of next, which may be c.Fleet.
// The keys in renew count as changed even if their entries are the same.
func (c *Client) Publish(ctx context.Context, next *charter.Fleet, people []api.Person, renew ...string) error {
	list := c.Fleet.NextPeople(next.Header(c.Fleet.People.Version, time.Now()), people, renew...)
	list.Replaces = c.Stored
	signed, err := charter.Sign(list, c.Key)
	if err == nil {
		next, err = next.With(api.FleetDocuments{People: signed})
	}
	if err == nil {
		err = c.Do(ctx, http.MethodPut, "/v1/documents", next.Documents, nil)
	}
	if err == nil {
		c.Fleet = next
		c.Stored = next.People.Version
	}
	return err
}
