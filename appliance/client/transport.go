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
	"roost/images/sleep"
)

const (
	searchTimeout = 10 * time.Second // limits the search for the active controller
	electionTime  = 3 * time.Second  // after this time, a controller that names no leader may be isolated

	// Exponential backoff between requests for the active controller: a switchover is fast, an election takes longer,
	// and all hosts ask at once.
	minBackoff = 25 * time.Millisecond
	maxBackoff = 200 * time.Millisecond
)

// transport routes requests to the active controller, over one version of HTTP. Regardless of the controller that a
// request names, it goes to the one that responded last, and follows that one's redirect if necessary. A request that
// a controller may have processed is retried only if it is a read.
type transport struct {
	*controllers
	retired *Retired

	open  func() *pools
	pools atomic.Pointer[pools]
}

// pools holds the connections of a transport.
type pools struct {
	single   *http.Transport // used while only one controller is known
	multiple *http.Transport // detects a dead controller quickly, because failover is possible
}

func newTransport(c *controllers, retired *Retired, open func() *pools) *transport {
	t := &transport{controllers: c, retired: retired, open: open}
	t.pools.Store(open())
	return t
}

// newHTTP2Transport returns the transport for API requests.
func newHTTP2Transport(c *controllers, retired *Retired, conf *tls.Config, pingAfter time.Duration) *transport {
	conf = conf.Clone()
	conf.NextProtos = []string{"h2", "http/1.1"}
	newPool := func(idle, ping time.Duration) *http.Transport {
		if pingAfter < 0 {
			idle = 0
		}
		return &http.Transport{
			ForceAttemptHTTP2: true, IdleConnTimeout: 90 * time.Second, MaxIdleConnsPerHost: 4,
			DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				return c.dial(ctx, conf, address)
			},
			// Without pings, a dead connection would be used for 15 minutes.
			HTTP2: &http.HTTP2Config{SendPingTimeout: idle, PingTimeout: ping},
		}
	}
	return newTransport(c, retired, func() *pools {
		return &pools{newPool(max(pingAfter, 15*time.Second), 10*time.Second), newPool(pingAfter, 2*time.Second)}
	})
}

// newHTTP1Transport returns the transport for releases and heartbeats. Go downloads large files 1.7 times as fast over
// HTTP/1.1.
func newHTTP1Transport(c *controllers, retired *Retired, conf *tls.Config) *transport {
	conf = conf.Clone()
	conf.NextProtos = []string{"http/1.1"}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.dial(ctx, conf, address) }
	return newTransport(c, retired, func() *pools {
		pool := &http.Transport{
			IdleConnTimeout: 90 * time.Second, MaxIdleConnsPerHost: 4, Protocols: new(http.Protocols),
			DialTLSContext: dial,
		}
		pool.Protocols.SetHTTP1(true)
		return &pools{pool, pool}
	})
}

// CloseIdleConnections is called by [http.Client]. Connections that are in use get no further request.
func (t *transport) CloseIdleConnections() {
	old := t.pools.Swap(t.open())
	old.single.CloseIdleConnections()
	old.multiple.CloseIdleConnections()
}

// RoundTrip implements [http.RoundTripper].
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	endpoints := t.endpoints()
	to := endpoint(r.URL.String())
	failedOver := false
	if slices.Contains(endpoints, to) {
		to = endpoints[0]
	}
	var named []string // controllers named as active since the last backoff
	backoff := sleep.Backoff{First: minBackoff, Max: maxBackoff}
	retries := 0
	limit := time.Now().Add(searchTimeout)
	isolated := time.Now().Add(electionTime)
	untried := endpoints[1:]
	for again := false; ; again = true {
		response, err := t.send(r, to, again)
		var other *failoverError
		switch {
		case errors.As(err, &other) && repeatable(r) && time.Now().Before(limit):
			to = other.endpoint
			t.prefer(to)
			continue
		case err != nil && !failedOver && t.canFailOver(r, err):
			failedOver = true
			to = slices.DeleteFunc(t.endpoints(), func(e string) bool { return e == to })[0]
			continue
		case err != nil:
			return nil, err
		}
		t.retired.observe(response.Header)
		t.observe(response.Header)
		if r.Method == http.MethodHead && response.StatusCode == http.StatusMisdirectedRequest {
			response.Body.Close()
			response.Body = t.problemOf(r, to)
		}
		active, misdirected := redirect(response)
		switch {
		case !misdirected:
			t.prefer(to)
			return response, nil
		case !repeatable(r) || time.Now().After(limit):
			return response, nil
		case active != "" && !slices.Contains(named, active):
			named = append(named, active)
			to = active
		case active == "" && len(untried) > 0 && time.Now().After(isolated):
			to = untried[0]
			untried = untried[1:]
		case !backoff.Wait(r.Context(), retries):
			return response, nil
		default:
			retries++
			named = nil
			to = t.endpoints()[0]
		}
	}
}

func (t *transport) send(r *http.Request, to string, again bool) (*http.Response, error) {
	request := r.Clone(r.Context())
	request.URL.Host = to
	request.Host = ""
	if again && r.GetBody != nil {
		body, err := r.GetBody()
		if err != nil {
			return nil, err
		}
		request.Body = body
	}
	if len(t.endpoints()) == 1 {
		return t.pools.Load().single.RoundTrip(request)
	}
	return t.pools.Load().multiple.RoundTrip(request)
}

// problemOf returns the body that a controller's refusal of a HEAD request has omitted.
func (t *transport) problemOf(head *http.Request, to string) io.ReadCloser {
	get := head.Clone(head.Context())
	get.Method = http.MethodGet
	response, err := t.send(get, to, true)
	if err != nil {
		return http.NoBody
	}
	return response.Body
}

// repeatable reports whether a request can be sent again, which a streamed body cannot.
func repeatable(r *http.Request) bool {
	return r.Body == nil || r.Body == http.NoBody || r.GetBody != nil
}

// canFailOver reports whether a request whose connection broke may be retried on another controller.
func (t *transport) canFailOver(r *http.Request, err error) bool {
	reads := (r.Method == http.MethodGet || r.Method == http.MethodHead) && repeatable(r)
	var none unreachableError
	return reads && r.Context().Err() == nil && len(t.endpoints()) > 1 && !errors.As(err, &none)
}

// redirect reports whether a response redirects to the active controller, and returns its endpoint, or "" if there is
// none.
func redirect(response *http.Response) (active string, misdirected bool) {
	if response.StatusCode != http.StatusMisdirectedRequest {
		return "", false
	}
	b, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10)) // a truncated body fails to parse below
	response.Body.Close()
	response.Body = io.NopCloser(bytes.NewReader(b))
	p := &api.Problem{}
	if json.Unmarshal(b, p) != nil || p.Kind != api.Misdirected {
		return "", false
	}
	return endpoint(p.Controller), true
}
