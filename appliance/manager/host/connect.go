package host

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/trust"
	"roost/images"
)

// Connect returns a client for this host's site, authenticated by the host's certificate. It stores the site's lists
// of current and retired controllers in dir, the identity directory, unless dir is nil. changes are applied to the
// client's configuration last.
func Connect(id *trust.Identity, dir trust.Dir, changes ...func(*client.Config)) (*client.Client, error) {
	if len(id.Assignment.Controllers) == 0 {
		return nil, fmt.Errorf("cannot reach site %s: no controller is known", id.Assignment.Site)
	}
	config := clientConfig(id, dir)
	config.PingAfter = defaultInterval + defaultInterval/10 // heartbeats show that the connection works
	for _, change := range changes {
		change(&config)
	}
	return client.New(config)
}

// ConnectEach returns a transport for requests to individual controllers, authenticated in the same way.
func ConnectEach(id *trust.Identity, dir trust.Dir) (http.RoundTripper, error) {
	return client.Direct(clientConfig(id, dir))
}

func clientConfig(id *trust.Identity, dir trust.Dir) client.Config {
	a := id.Assignment
	config := client.Config{
		URL:         strings.Join(a.Controllers[:min(1, len(a.Controllers))], ""),
		URLs:        a.Controllers,
		Root:        []byte(a.Root),
		Certificate: id.Certificate,
		Retired:     retired(dir),
	}
	if a.Config.Network != nil && a.Authority == "" { // the host returns to its provisioning subnet if that fails
		config.Spare = a.Registry
	}
	if dir != nil {
		config.URLs, config.Keep = controllers(dir, a.Controllers)
	}
	return config
}

// Controllers returns the last known URLs of the site.
func Controllers(id *trust.Identity, dir trust.Dir) []string {
	urls, _ := controllers(dir, id.Assignment.Controllers)
	return urls
}

// controllersFile lists the URLs of the site's controllers.
const controllersFile = "controllers.json"

// controllers returns the list in controllersFile, or else the one from the installation, and a function that stores a
// new list.
func controllers(dir trust.Dir, installed []string) (urls []string, keep func([]string) error) {
	b, err := dir.Read(controllersFile)
	if err != nil || json.Unmarshal(b, &urls) != nil || len(urls) == 0 { // the site sends the list again
		urls = installed
	}
	return urls, func(list []string) error {
		b, err := json.Marshal(list)
		if err != nil {
			return err
		}
		return dir.Write(controllersFile, b)
	}
}

// retiredFile lists the site's controllers that are no longer trusted.
const retiredFile = "retired.json"

// retired reads the list from retiredFile, and stores it again when the site adds to it.
func retired(dir trust.Dir) *client.Retired {
	out := &client.Retired{}
	if dir == nil {
		return out
	}
	if b, err := dir.Read(retiredFile); err == nil {
		var known []images.Digest
		if json.Unmarshal(b, &known) == nil { // if it is damaged, the site sends the list again
			out.Add(known...)
		}
	}
	out.Keep = func(list []images.Digest) error {
		b, err := json.Marshal(list)
		if err != nil {
			return err
		}
		return dir.Write(retiredFile, b)
	}
	return out
}

// Renewal is the [Part] that renews the host's certificate when the site asks for it.
type Renewal struct {
	Identity *trust.Identity
	Dir      trust.Dir // identity directory
	Site     *client.Client
	Log      *slog.Logger
}

// Report adds nothing: the site sees the certificate of the connection.
func (r *Renewal) Report(context.Context, *api.Report) error { return nil }

// Apply renews the certificate if the site asks for it.
func (r *Renewal) Apply(ctx context.Context, orders *api.Orders) error {
	if !orders.Renew {
		return nil
	}
	request, err := r.Identity.Request()
	if err != nil {
		return err
	}
	chain, err := r.Site.Renew(ctx, request)
	if err != nil {
		return err
	}
	if err := r.Identity.Renew(r.Dir, chain); err != nil {
		return err
	}
	r.Log.Info("certificate renewed")
	r.Site.Close() // the next connection uses the new certificate
	return nil
}
