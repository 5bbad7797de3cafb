package console

import (
	"bytes"
	"context"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/console/web"
	"roost/images"
	"roost/images/sleep"
)

func vmScreenRoute() route {
	return route{
		path: vmPage + "/screen", title: "Screen", template: "vmscreen",
		verb: "roost vm console {vm}", call: "/v1/vms/{vm}/screen", vmOperators: true,
	}
}

// loadScreen checks that the user may see the screen of the page's VM.
func (p *page) loadScreen() error {
	if !p.MayUseVM() {
		return api.Denied.Errorf("cannot show the screen: this needs the role operator; yours is %s", p.session.Role)
	}
	if err := p.permitted("operator", nil); err != nil {
		return err
	}
	vm, err := p.VM()
	if err != nil {
		return err
	}
	p.route.title = "Screen of " + vm.Name
	if _, err := p.console.readNoVNC("core/rfb.js"); err != nil {
		return &api.Problem{
			Kind: api.NotFound, Detail: "cannot show the screen: the release of this controller has no noVNC",
			Hint: "use Horizon, or hand over to a controller that has OpenStack",
		}
	}
	return nil
}

// relayScreen connects a browser's WebSocket to the screen of a VM, while its session lasts.
func (c *Console) relayScreen(w http.ResponseWriter, r *http.Request) {
	who := c.requireSession(w, r)
	if who == nil {
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	watch.Go(func() {
		for sleep.For(ctx, keepaliveInterval) {
			if who, err := c.session(r); err == nil && who == nil {
				cancel()
			}
		}
	})
	path := "/v1/vms/" + escape(r.PathValue("vm")) + "/screen"
	if err := c.config.API.Upgrade(who, path, w, r.WithContext(ctx)); err != nil {
		c.fail(w, r, who, err)
	}
}

func (c *Console) readNoVNC(name string) ([]byte, error) {
	if c.config.NoVNC == nil || !strings.HasSuffix(name, ".js") {
		return nil, fs.ErrNotExist
	}
	return fs.ReadFile(c.config.NoVNC, name)
}

// serveNoVNC serves a module of noVNC. It is not part of the console's build, so browsers revalidate it.
func (c *Console) serveNoVNC(w http.ResponseWriter, r *http.Request) {
	if c.requireSession(w, r) == nil {
		return
	}
	text, err := c.readNoVNC(r.PathValue("file"))
	if err != nil {
		http.NotFound(w, r)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/javascript; charset=utf-8")
	h.Set("Cache-Control", "private, no-cache")
	h.Set("Vary", "Accept-Encoding")
	h.Set("ETag", `W/"`+images.DigestOf(text).Hex()+`"`)
	if web.AcceptsGzip(r) {
		h.Set("Content-Encoding", "gzip")
		text = web.Compress(text, 5)
	}
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(text))
}

// allowInlineImages lets a page show data: images, as which noVNC draws JPEG tiles and the guest's cursor.
func allowInlineImages(h http.Header) {
	const name = "Content-Security-Policy"
	h.Set(name, strings.Replace(h.Get(name), "img-src 'self'", "img-src 'self' data:", 1))
}
