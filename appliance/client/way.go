package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"roost/appliance/api"
)

const (
	searching = 10 * time.Second // for the active controller
	election  = 3 * time.Second  // after which a controller that names no active one may be isolated from the others

	// The site is asked again which one that is after the first pause, which is doubled up to the second: an ordered
	// handover takes a moment, an election longer, and all hosts ask.
	shortRecess = 25 * time.Millisecond
	recess      = 200 * time.Millisecond
)

// way is how requests reach a site, in one version of HTTP. Whichever controller a request names, it goes to the one
// that answered last, and on to the active one where only that takes it. A request that a controller may have processed
// is sent again only when it reads.
type way struct {
	*controllers
	retired *Retired

	open  func() *pools
	pools atomic.Pointer[pools]
}

// pools keep the connections of a way.
type pools struct {
	alone  *http.Transport // while one controller is known
	choice *http.Transport // notices soon that a controller is gone, for there are others
}

func wayOf(c *controllers, retired *Retired, open func() *pools) *way {
	w := &way{controllers: c, retired: retired, open: open}
	w.pools.Store(open())
	return w
}

// newWay makes the way for API requests, in HTTP/2.
func newWay(c *controllers, retired *Retired, conf *tls.Config, quiet time.Duration) *way {
	conf = conf.Clone()
	conf.NextProtos = []string{"h2", "http/1.1"}
	transport := func(silence, ping time.Duration) *http.Transport {
		return &http.Transport{
			ForceAttemptHTTP2: true, IdleConnTimeout: 90 * time.Second, MaxIdleConnsPerHost: 4,
			DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				return c.dial(ctx, conf, address)
			},
			// else a dead connection is used for a quarter of an hour
			HTTP2: &http.HTTP2Config{SendPingTimeout: silence, PingTimeout: ping},
		}
	}
	return wayOf(c, retired, func() *pools {
		return &pools{transport(max(quiet, 15*time.Second), 10*time.Second), transport(quiet, 2*time.Second)}
	})
}

// newPlainWay makes the way for releases and for reports, in HTTP/1.1: Go pulls large files 1.7 times as fast without
// streams within a connection.
func newPlainWay(c *controllers, retired *Retired, conf *tls.Config) *way {
	conf = conf.Clone()
	conf.NextProtos = []string{"http/1.1"}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.dial(ctx, conf, address) }
	return wayOf(c, retired, func() *pools {
		transport := &http.Transport{
			IdleConnTimeout: 90 * time.Second, MaxIdleConnsPerHost: 4, Protocols: new(http.Protocols),
			DialTLSContext: dial,
		}
		transport.Protocols.SetHTTP1(true)
		return &pools{transport, transport}
	})
}

// CloseIdleConnections is what [http.Client] calls. Connections that are in use get no further request.
func (w *way) CloseIdleConnections() {
	old := w.pools.Swap(w.open())
	old.alone.CloseIdleConnections()
	old.choice.CloseIdleConnections()
}

// RoundTrip implements [http.RoundTripper].
func (w *way) RoundTrip(r *http.Request) (*http.Response, error) {
	places := w.places()
	to, lost := place(r.URL.String()), false
	if slices.Contains(places, to) {
		to = places[0]
	}
	var named []string // as active, since the last recess
	next := shortRecess
	limit, isolated := time.Now().Add(searching), time.Now().Add(election)
	untried := places[1:]
	for again := false; ; again = true {
		response, err := w.send(r, to, again)
		var other *elsewhere
		switch {
		case errors.As(err, &other) && repeatable(r) && time.Now().Before(limit):
			to = other.place
			w.stay(to)
			continue
		case err != nil && !lost && w.lost(r, err):
			lost = true
			to = slices.DeleteFunc(w.places(), func(place string) bool { return place == to })[0]
			continue
		case err != nil:
			return nil, err
		}
		w.retired.hear(response.Header)
		w.hear(response.Header)
		active, misdirected := referral(response)
		switch {
		case !misdirected:
			w.stay(to)
			return response, nil
		case !repeatable(r) || time.Now().After(limit):
			return response, nil
		case active != "" && !slices.Contains(named, active):
			named, to = append(named, active), active
		case active == "" && len(untried) > 0 && time.Now().After(isolated):
			to, untried = untried[0], untried[1:]
		case !pause(r.Context(), next):
			return response, nil
		default:
			next = min(2*next, recess)
			named, to = nil, w.places()[0]
		}
	}
}

func (w *way) send(r *http.Request, to string, again bool) (*http.Response, error) {
	request := r.Clone(r.Context())
	request.URL.Host, request.Host = to, ""
	if again && r.GetBody != nil {
		body, err := r.GetBody()
		if err != nil {
			return nil, err
		}
		request.Body = body
	}
	if len(w.places()) == 1 {
		return w.pools.Load().alone.RoundTrip(request)
	}
	return w.pools.Load().choice.RoundTrip(request)
}

// repeatable reports whether a request can be sent a second time: a body that is a stream cannot.
func repeatable(r *http.Request) bool {
	return r.Body == nil || r.Body == http.NoBody || r.GetBody != nil
}

// lost reports whether a connection broke under a request that another controller may get, too.
func (w *way) lost(r *http.Request, err error) bool {
	reads := (r.Method == http.MethodGet || r.Method == http.MethodHead) && repeatable(r)
	var none unreachable
	return reads && r.Context().Err() == nil && len(w.places()) > 1 && !errors.As(err, &none)
}

// referral reports whether a controller refers to the active one, and to which; to none while there is none.
func referral(response *http.Response) (active string, misdirected bool) {
	if response.StatusCode != http.StatusMisdirectedRequest {
		return "", false
	}
	b, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10)) // what was cut off is no JSON
	response.Body.Close()
	response.Body = io.NopCloser(bytes.NewReader(b))
	p := &api.Problem{}
	if json.Unmarshal(b, p) != nil || p.Kind != api.Misdirected {
		return "", false
	}
	return place(p.Controller), true
}

// pause returns false when ctx ended before.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
