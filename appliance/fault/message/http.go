package message

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"syscall"
	"time"

	"roost/appliance/api"
)

const (
	connectLimit = 10 * time.Second
	sendLimit    = 30 * time.Second
	longestBody  = 8 << 20           // bytes of a response that are read
	signature    = "Roost-Signature" // header of a webhook: sha256= and the HMAC of the body in hexadecimal digits
)

// elsewhere refuses addresses that mean this controller itself or only its neighbours, such as the metadata service
// of a cloud: what answers there believes that the site's own programs ask. Private networks are where many receivers
// are.
func elsewhere(address netip.Addr) error {
	own, err := net.InterfaceAddrs() // they change, as when this controller becomes active
	if err != nil {
		return fmt.Errorf("cannot tell whether %s is the address of another machine: %w", address, err)
	}
	return foreign(address, own)
}

func foreign(address netip.Addr, own []net.Addr) error {
	address = address.Unmap().WithZone("")
	isOwn := slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr().Unmap() == address
	})
	if isOwn || !address.IsValid() || address.IsLoopback() || address.IsLinkLocalUnicast() || address.IsMulticast() ||
		address.IsUnspecified() {
		return fmt.Errorf("%s is not the address of another machine", address)
	}
	return nil
}

// dialer connects to receivers. It judges each address that a name stands for when it connects.
func (m *Manager) dialer() *net.Dialer {
	return &net.Dialer{Timeout: connectLimit, Control: func(_, address string, _ syscall.RawConn) error {
		at, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		return m.config.Allow(at.Addr())
	}}
}

// trusting returns how to know a receiver: by public authorities and its own one.
func trusting(r *api.Receiver) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if r.Authority == "" {
		return config, nil
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, err
	}
	roots.AppendCertsFromPEM([]byte(r.Authority))
	config.RootCAs = roots
	return config, nil
}

// call sends one request to a receiver, and fails unless it accepts that.
func (m *Manager) call(ctx context.Context, r *api.Receiver, method string, header http.Header, body []byte) error {
	_, err := m.request(ctx, r, method, header, body)
	return err
}

// response is that of a receiver which accepted a request.
type response struct {
	header http.Header
	body   []byte
}

// statusError is the response of a receiver that did not accept a request.
type statusError struct {
	code       int
	retryAfter time.Duration // 0: it names no time
}

func (e *statusError) Error() string {
	if e.code/100 == 3 {
		return fmt.Sprintf("it answers %d, a redirect; give the URL to which it leads", e.code)
	}
	return fmt.Sprintf("it answers %d %s", e.code, http.StatusText(e.code))
}

// retryAfter parses the header of that name (RFC 9110, section 10.2.3). A date counts from the receiver's own clock.
// The result is at most an hour, so that a wrong value silences no receiver.
func retryAfter(header http.Header) time.Duration {
	text := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, rarely)
	}
	at, err := http.ParseTime(text)
	now, undated := http.ParseTime(header.Get("Date"))
	if err != nil || undated != nil {
		return 0
	}
	return min(max(at.Sub(now), 0), rarely)
}

// request is call with the response. No error holds the URL or what the receiver says.
func (m *Manager) request(
	ctx context.Context, r *api.Receiver, method string, header http.Header, body []byte,
) (*response, error) {
	request, err := http.NewRequestWithContext(ctx, method, r.URL, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("its URL is malformed")
	}
	for name, values := range header {
		request.Header[name] = values
	}
	request.Header.Set("User-Agent", "Roost")
	conf, err := trusting(r)
	if err != nil {
		return nil, err
	}
	client := http.Client{
		Transport: &http.Transport{
			DialContext: m.dialer().DialContext, TLSClientConfig: conf, TLSHandshakeTimeout: connectLimit,
			DisableKeepAlives: true, ForceAttemptHTTP2: true, MaxResponseHeaderBytes: 64 << 10,
		},
		// another place than the one that an administrator chose would get the message, and whatever proves who sends
		// it
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	got, err := client.Do(request)
	var asked *url.Error
	if errors.As(err, &asked) {
		err = asked.Err // without the URL
	}
	if err != nil {
		return nil, err
	}
	defer got.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(got.Body, longestBody)) // the status counts, also if the body is cut short
	if got.StatusCode/100 != 2 {
		return nil, &statusError{got.StatusCode, retryAfter(got.Header)}
	}
	switch string(bytes.TrimSpace(text)) { // https://healthchecks.io/docs/http_api/
	case "OK (not found)":
		return nil, errors.New("it knows no check at this URL; give the URL of a check that exists")
	case "OK (rate limited)":
		return nil, &statusError{code: http.StatusTooManyRequests}
	}
	return &response{got.Header, text}, nil
}

// webhook sends a message as JSON, signed with the receiver's secret.
func (m *Manager) webhook(ctx context.Context, r *api.Receiver, message *api.Notification) error {
	body, err := json.Marshal(message)
	if err != nil {
		return err
	}
	header := http.Header{"Content-Type": {"application/json"}}
	if r.Secret != "" {
		mac := hmac.New(sha256.New, []byte(r.Secret))
		mac.Write(body)
		header.Set(signature, "sha256="+hex.EncodeToString(mac.Sum(nil)))
	}
	return m.call(ctx, r, http.MethodPost, header, body)
}

// send sends a message once, whatever the receiver does with it.
func (m *Manager) send(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	ctx, cancel := context.WithTimeout(ctx, sendLimit)
	defer cancel()
	err := errors.New("this release knows no receiver of type " + r.Type)
	switch r.Type {
	case api.Webhook:
		err = m.webhook(ctx, r, n)
	case api.Heartbeat:
		err = m.call(ctx, r, http.MethodGet, nil, nil)
	case api.Mail:
		err = m.mail(ctx, r, n)
	case api.Alertmanager: // of messages, it gets only tests
		err = m.alert(ctx, r, []alert{trial(n)}, n.Time)
	case api.SNMP:
		err = m.snmp(ctx, r, n)
	case api.Slack:
		err = m.chat(ctx, r, n)
	case api.Ntfy:
		err = m.push(ctx, r, n)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it does not answer within %s", sendLimit)
	}
	return err
}
