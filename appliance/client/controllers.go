package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
)

const (
	patience       = 300 * time.Millisecond // for one controller, before the next is tried as well
	connectLimit   = 10 * time.Second
	handshakeLimit = 15 * time.Second
	mostListed     = 16 // controllers of a site
)

// controllers are those of a site: the one that the client was made with, and the list that comes with every answer.
type controllers struct {
	connect func(ctx context.Context, network, address string) (net.Conn, error) // without TLS
	keep    func(urls []string) error                                            // may be nil
	skips   atomic.Uint64                                                        // calls of TryNextController

	mu      sync.Mutex // guards the fields below
	first   string     // place of the one that the client was made with
	present string     // place of the one that answered last
	listed  []string   // URLs, as the site said last
	kept    []string   // likewise, as stored
}

// place returns the host and port of a controller's URL, or nothing if it cannot be one.
func place(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" {
		return ""
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
}

// places returns where the site can be reached, beginning with the controller that answered last.
func (c *controllers) places() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := []string{c.present}
	add := func(place string) {
		if place != "" && !slices.Contains(out, place) {
			out = append(out, place)
		}
	}
	add(c.first)
	for _, url := range c.listed {
		add(place(url))
	}
	return out
}

func (c *controllers) stay(place string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.present = place
}

// hear reads the list in an answer. What cannot be kept now is tried again with the next answer.
func (c *controllers) hear(header http.Header) {
	var urls []string
	for text := range strings.SplitSeq(header.Get(api.ControllersHeader), ",") {
		if place(text) != "" && len(urls) < mostListed {
			urls = append(urls, text)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(urls) == 0 || slices.Equal(urls, c.kept) {
		return
	}
	c.listed = urls
	if c.keep == nil || c.keep(slices.Clone(urls)) == nil {
		c.kept = urls
	}
}

// elsewhere is the error of a controller that cannot be reached while another one can. Nothing was sent.
type elsewhere struct {
	place string // of the other
	cause error
}

func (e *elsewhere) Error() string {
	return fmt.Sprintf("%v; the site's controller at %s answers, try again", e.cause, e.place)
}

// unreachable are the errors of all controllers, none of which can be reached.
type unreachable []error

func (u unreachable) Error() string   { return strings.ReplaceAll(errors.Join(u...).Error(), "\n", "; ") }
func (u unreachable) Unwrap() []error { return u }

// dial connects to the controller at address. While it does not answer, the others are tried as well, one after the
// other: when one of them is first, the error is [elsewhere].
func (c *controllers) dial(ctx context.Context, conf *tls.Config, address string) (net.Conn, error) {
	others := slices.DeleteFunc(c.places(), func(place string) bool { return place == address })
	if len(others) == 0 {
		return c.secure(ctx, conf, address)
	}
	type result struct {
		place string
		conn  net.Conn
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	results, running := make(chan result), 0
	defer func() {
		cancel()
		for ; running > 0; running-- {
			if late := <-results; late.err == nil {
				late.conn.Close()
			}
		}
	}()
	try := func(place string) {
		running++
		go func() {
			conn, err := c.secure(ctx, conf, place)
			results <- result{place, conn, err}
		}()
	}
	try(address)
	var failed unreachable
	next := time.NewTicker(patience)
	defer next.Stop()
	for running > 0 {
		select {
		case r := <-results:
			running--
			if r.err == nil && r.place == address {
				return r.conn, nil
			}
			if r.err == nil {
				r.conn.Close()
				cause := fmt.Errorf("controller %s does not answer", address)
				return nil, &elsewhere{r.place, errors.Join(append([]error{cause}, failed...)...)}
			}
			failed = append(failed, fmt.Errorf("https://%s: %w", r.place, r.err))
			next.Reset(patience)
		case <-next.C:
		}
		if len(others) > 0 {
			try(others[0])
			others = others[1:]
		}
	}
	return nil, failed
}

// secure connects to one address, and believes who answers only under the site's root certificate.
func (c *controllers) secure(ctx context.Context, conf *tls.Config, address string) (net.Conn, error) {
	conn, err := c.connect(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, handshakeLimit, errors.New("it does not end the TLS handshake"))
	defer cancel()
	secured := tls.Client(conn, conf)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}
