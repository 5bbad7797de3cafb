package pxe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/images/uki"
)

// Routes. A request path is compared with the paths of the one release that the client may boot, so path traversal is
// impossible.
func routeUKI(o *Offer) string    { return "/boot/" + o.Release.Hex() + ".efi" }
func routeKernel(o *Offer) string { return "/boot/" + o.Release.Hex() + "/vmlinuz" }
func routeInitrd(o *Offer) string { return "/boot/" + o.Release.Hex() + "/initrd" }
func routeScript(o *Offer) string { return "/ipxe/" + o.Release.Hex() + ".ipxe" }
func routeChain(o *Offer) string  { return "/ipxe/" + o.Release.Hex() + "-uefi.ipxe" }
func routeRoot(o *Offer) string   { return "/root/" + o.RootHash + ".erofs.zst" }
func routeVerity(o *Offer) string { return "/root/" + o.RootHash + ".verity.zst" }

const routeSite = "/v1/site"

// limiter counts concurrent requests per host and in total.
type limiter struct {
	limit int
	mu    sync.Mutex
	open  map[netip.Addr]int
	all   int
}

// maxRequests limits the total number of concurrent requests.
const maxRequests = 4096

func (d *limiter) acquire(host netip.Addr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open == nil {
		d.open = map[netip.Addr]int{}
	}
	if d.open[host] >= d.limit || d.all >= maxRequests {
		return false
	}
	d.all++
	d.open[host]++
	return true
}

func (d *limiter) release(host netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all--
	d.open[host]--
	if d.open[host] == 0 {
		delete(d.open, host)
	}
}

func (a *service) openHTTP(group *errgroup.Group) error {
	at := netip.AddrPortFrom(a.binding.address, a.config.Ports.HTTP)
	listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at))
	if err != nil {
		return fmt.Errorf("cannot listen for HTTP on %s: %w", at, err)
	}
	server := &http.Server{Handler: http.HandlerFunc(a.serveHTTP), ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:  10 * time.Second,
		WriteTimeout: 30 * time.Minute, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10}
	group.Go(func() error {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("cannot serve HTTP on %s: %w", at, err)
		}
		return nil
	})
	group.Go(func() error {
		<-a.ctx.Done()
		// Give nearly finished transfers time to complete and be reported. Clients resume the others.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(a.ctx), time.Second)
		defer cancel()
		if err := server.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		return server.Close()
	})
	return nil
}

// serveHTTP is the HTTP handler.
func (a *service) serveHTTP(w http.ResponseWriter, r *http.Request) {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		http.Error(w, "no peer address", http.StatusInternalServerError)
		return
	}
	host := peer.Addr().Unmap()
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "only GET and HEAD", http.StatusMethodNotAllowed)
		return
	}
	if !a.limiter.acquire(host) {
		http.Error(w, "too many concurrent requests", http.StatusServiceUnavailable)
		return
	}
	defer a.limiter.release(host)
	c, ok := a.identify(host)
	if !ok {
		a.config.Log.Info("refused HTTP request", "interface", a.iface.Name, "peer", host, "reason",
			"no lease or offer from this server")
		http.Error(w, "this host has no lease or offer from this server", http.StatusForbidden)
		return
	}
	if r.URL.Path == routeSite {
		a.site(w, r, c)
		return
	}
	offer, err := a.decide(r.Context(), c)
	if err != nil {
		a.refuse(w, r, c, err)
		return
	}
	a.file(w, r, c, offer)
}

func (a *service) refuse(w http.ResponseWriter, r *http.Request, c Client, err error) {
	status := http.StatusForbidden
	if _, decided := errors.AsType[refusal](err); !decided {
		status = http.StatusInternalServerError
		a.config.Log.Error("cannot serve a machine", "mac", c.MAC, "error", err)
	}
	a.emit(Event{Kind: Refused, Client: c, File: r.URL.Path, Reason: err.Error()})
	http.Error(w, err.Error(), status)
}

func (a *service) site(w http.ResponseWriter, r *http.Request, c Client) {
	body, err := json.Marshal(a.config.Site)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	a.send(w, r, c, nil, time.Time{}, strings.NewReader(string(body)+"\n"))
}

// file serves one of the files of offer.
func (a *service) file(w http.ResponseWriter, r *http.Request, c Client, offer *Offer) {
	part := File{}
	kind := "application/octet-stream"
	section := (func(*uki.Image) io.ReadSeeker)(nil)
	switch r.URL.Path {
	case routeUKI(offer):
		part = offer.UKI
		kind = "application/efi"
	case routeRoot(offer):
		part = offer.Root
	case routeVerity(offer):
		part = offer.Verity
	case routeScript(offer):
		part = offer.UKI
		kind = "text/plain; charset=utf-8"
		section = func(image *uki.Image) io.ReadSeeker { return script(a.base(), offer, image) }
	case routeChain(offer):
		part = offer.UKI
		kind = "text/plain; charset=utf-8"
		section = func(image *uki.Image) io.ReadSeeker { return chain(a.base(), offer, image) }
	case routeKernel(offer):
		part = offer.UKI
		section = func(image *uki.Image) io.ReadSeeker { return image.Kernel() }
	case routeInitrd(offer):
		part = offer.UKI
		section = func(image *uki.Image) io.ReadSeeker { return image.Initrd() }
	default:
		file, ok, err := offer.shimFile(r.URL.Path)
		if err != nil {
			a.refuse(w, r, c, err)
			return
		}
		if !ok {
			http.Error(w, "no such file in the release assigned to this host", http.StatusNotFound)
			return
		}
		part = file
		kind = "application/efi"
	}
	content, err := part.Open()
	if err != nil {
		a.refuse(w, r, c, fmt.Errorf("cannot open %s: %w", r.URL.Path, err))
		return
	}
	defer content.Close() // opened for reading
	defer a.keepLease(c)()
	w.Header().Set("Content-Type", kind)
	w.Header().Set("ETag", `"`+part.Digest.Hex()+`"`)
	var body io.ReadSeeker = content
	if section != nil {
		w.Header().Set("ETag", `"`+part.Digest.Hex()+strings.ReplaceAll(r.URL.Path, "/", "-")+`"`)
		image, err := uki.Open(readerAt{content}, part.Size)
		if err != nil {
			a.refuse(w, r, c, err)
			return
		}
		body = section(image)
	}
	a.send(w, r, c, offer, offer.Created, body)
}

// send serves body with http.ServeContent (ranges, conditions, HEAD) and emits events for the transfer.
func (a *service) send(
	w http.ResponseWriter, r *http.Request, c Client, offer *Offer, modified time.Time, body io.ReadSeeker,
) {
	e := Event{Client: c, File: r.URL.Path}
	if offer != nil {
		e.Release = offer.Release
	}
	if r.Method == http.MethodGet {
		e.Kind = HTTPStarted
		a.emit(e)
	}
	counted := &counter{ResponseWriter: w}
	begun := time.Now()
	http.ServeContent(counted, r, "", modified, body)
	if r.Method != http.MethodGet {
		return
	}
	e.Time = time.Time{}
	e.Bytes = counted.sent
	e.Took = time.Since(begun)
	log := a.config.Log.With("interface", a.iface.Name, "peer", r.RemoteAddr, "file", r.URL.Path, "bytes",
		e.Bytes, "took", e.Took)
	// A client may disconnect as soon as it has the last byte.
	length, err := strconv.ParseInt(w.Header().Get("Content-Length"), 10, 64)
	complete := err == nil && counted.sent == length
	if err := counted.failed; err != nil || !complete && errors.Is(r.Context().Err(), context.Canceled) {
		e.Kind = HTTPFailed
		e.Reason = fmt.Sprint(errors.Join(err, r.Context().Err()))
		log.Warn("HTTP transfer failed", "error", e.Reason)
	} else {
		e.Kind = HTTPDone
		a.clients.fetched(c)
		log.Info("sent file by HTTP", "status", counted.status)
	}
	a.emit(e)
}

// counter counts the bytes sent without disabling sendfile.
type counter struct {
	http.ResponseWriter
	status int
	sent   int64
	failed error
}

func (c *counter) WriteHeader(status int) {
	c.status = status
	c.ResponseWriter.WriteHeader(status)
}

func (c *counter) Write(b []byte) (int, error) {
	n, err := c.ResponseWriter.Write(b)
	c.note(int64(n), err)
	return n, err
}

func (c *counter) ReadFrom(r io.Reader) (int64, error) {
	n, err := io.Copy(c.ResponseWriter, r)
	c.note(n, err)
	return n, err
}

func (c *counter) note(n int64, err error) {
	c.sent += n
	if c.failed == nil {
		c.failed = err
	}
}

// readerAt adapts a ReadSeeker to io.ReaderAt. It is not safe for concurrent use.
type readerAt struct{ r io.ReadSeeker }

func (r readerAt) ReadAt(b []byte, offset int64) (int, error) {
	if _, err := r.r.Seek(offset, io.SeekStart); err != nil {
		return 0, err
	}
	n, err := io.ReadFull(r.r, b)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = io.EOF
	}
	return n, err
}
