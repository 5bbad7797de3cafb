package link

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
)

// explain returns the error of a request to a base URL, with the proxy that it went through. response may be nil.
func (r Route) explain(base string, response *http.Response, err error) error {
	if cause, ok := errors.AsType[*url.Error](err); ok {
		err = cause.Err
	}
	var proxy *url.URL
	if request, invalid := http.NewRequest(http.MethodGet, base, nil); invalid == nil && r.Proxy != nil {
		proxy, _ = r.Proxy(request) // err has that failure
	}
	if response != nil && response.StatusCode != http.StatusSwitchingProtocols {
		err = refusal(response.StatusCode, proxy != nil)
	}
	if proxy != nil {
		return fmt.Errorf("through proxy %s: %w", proxy.Host, err) // its URL may have a password
	}
	return err
}

// refusal describes an HTTP status with its usual cause. A proxy that inspects TLS responds in place of the hub.
func refusal(status int, proxied bool) error {
	cause := "check the URL, and that each proxy passes WebSockets"
	switch {
	case status == http.StatusProxyAuthRequired:
		cause = "check the username and the password for the proxy"
	case status == http.StatusForbidden && proxied:
		cause = "allow the hub's name and port in the proxy"
	case status == http.StatusUpgradeRequired:
		cause = "a proxy has removed the header Upgrade; allow WebSockets in it"
	case status > http.StatusInternalServerError:
		cause = "the hub is down, busy or a standby"
		if proxied {
			cause += ", or the proxy does not trust its certificate"
		}
	}
	return fmt.Errorf("HTTP status %d (%s): %s", status, http.StatusText(status), cause)
}
