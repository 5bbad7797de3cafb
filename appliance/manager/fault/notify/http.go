package notify

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
)

const (
	connectTimeout  = 10 * time.Second
	sendTimeout     = 30 * time.Second
	maxResponse     = 8 << 20           // bytes read from a response
	signatureHeader = "Roost-Signature" // webhook header: "sha256=" and the hexadecimal HMAC of the body
)

// guard returns the guard for connections to receivers.
func (m *Manager) guard() egress.Guard {
	return egress.Guard{Allow: m.config.Allow, Timeout: connectTimeout}
}

// tlsConfig returns a TLS configuration that trusts the host's CAs and the receiver's own CA.
func (m *Manager) tlsConfig(r *api.Receiver) (*tls.Config, error) {
	roots, err := m.config.Egress.Roots(r.Authority)
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}, err
}

// call sends one request to a receiver and returns an error unless it is accepted.
func (m *Manager) call(ctx context.Context, r *api.Receiver, method string, header http.Header, body []byte) error {
	_, err := m.request(ctx, r, method, header, body)
	return err
}

// response is a receiver's response to an accepted request.
type response struct {
	header http.Header
	body   []byte
}

// statusError is a receiver's response to a request that it did not accept.
type statusError struct {
	code       int
	retryAfter time.Duration // 0 if the response has none
}

func (e *statusError) Error() string {
	if e.code/100 == 3 {
		return fmt.Sprintf("it responds with a redirect (%d); use the URL that it redirects to", e.code)
	}
	return fmt.Sprintf("it responds with %d %s", e.code, http.StatusText(e.code))
}

// retryAfter parses the Retry-After header (RFC 9110, section 10.2.3). A date is relative to the receiver's own clock.
// The result is capped at an hour, so that a bad value cannot silence a receiver.
func retryAfter(header http.Header) time.Duration {
	text := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, longBackoff)
	}
	at, err := http.ParseTime(text)
	now, undated := http.ParseTime(header.Get("Date"))
	if err != nil || undated != nil {
		return 0
	}
	return min(max(at.Sub(now), 0), longBackoff)
}

// request is like call, but returns the response. Its errors contain neither the URL nor the response body.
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
	transport, err := m.config.Egress.Transport(egress.Options{Guard: m.guard(), Authority: r.Authority, HTTP2: true})
	if err != nil {
		return nil, err
	}
	client := http.Client{
		Transport: transport,
		// A redirect would send the notification and its credentials to a destination that no administrator chose.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	got, err := client.Do(request)
	var urlErr *url.Error
	if errors.As(err, &urlErr) {
		err = urlErr.Err // without the URL
	}
	if err != nil {
		return nil, err
	}
	defer got.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(got.Body, maxResponse)) // the status counts even if the body is truncated
	if got.StatusCode/100 != 2 {
		return nil, &statusError{got.StatusCode, retryAfter(got.Header)}
	}
	switch string(bytes.TrimSpace(text)) { // https://healthchecks.io/docs/http_api/
	case "OK (not found)":
		return nil, errors.New("it has no check at this URL; use the URL of an existing check")
	case "OK (rate limited)":
		return nil, &statusError{code: http.StatusTooManyRequests}
	}
	return &response{got.Header, text}, nil
}

// webhook posts a notification as JSON, signed with the receiver's secret.
func (m *Manager) webhook(ctx context.Context, r *api.Receiver, message *api.Notification) error {
	body, err := json.Marshal(message)
	if err != nil {
		return err
	}
	header := http.Header{"Content-Type": {"application/json"}}
	if r.Secret != "" {
		mac := hmac.New(sha256.New, []byte(r.Secret))
		mac.Write(body)
		header.Set(signatureHeader, "sha256="+hex.EncodeToString(mac.Sum(nil)))
	}
	return m.call(ctx, r, http.MethodPost, header, body)
}

// send makes one attempt to send a notification.
func (m *Manager) send(ctx context.Context, r *api.Receiver, n *api.Notification) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	err := errors.New("this release does not support receivers of type " + r.Type)
	switch r.Type {
	case api.Webhook:
		err = m.webhook(ctx, r, n)
	case api.Heartbeat:
		err = m.call(ctx, r, http.MethodGet, nil, nil)
	case api.Mail:
		err = m.mail(ctx, r, n)
	case api.Alertmanager: // only test notifications take this path
		err = m.alert(ctx, r, []alert{testAlert(n)}, n.Time)
	case api.SNMP:
		err = m.snmp(ctx, r, n)
	case api.Slack:
		err = m.chat(ctx, r, n)
	case api.Ntfy:
		err = m.push(ctx, r, n)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it does not respond within %s", sendTimeout)
	}
	return err
}
