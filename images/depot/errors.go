package depot

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// classify wraps a registry error with the sentinel error for its HTTP status.
func classify(err error) error {
	switch statusOf(err) {
	case http.StatusNotFound:
		return fmt.Errorf("%w: %w", ErrNotFound, err)
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: %w", ErrDenied, err)
	case http.StatusInsufficientStorage:
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	case http.StatusMethodNotAllowed:
		return fmt.Errorf("%w: %w", ErrReadOnly, err)
	case http.StatusRequestEntityTooLarge:
		return fmt.Errorf("the registry, or a proxy in front of it, rejects requests of this size: %w", err)
	}
	return err
}

// statusOf returns the HTTP status of a registry error, or 0.
func statusOf(err error) int {
	var e *transport.Error
	if !errors.As(err, &e) {
		return 0
	}
	return e.StatusCode
}

// refused reports whether the registry rejected a request permanently.
func refused(err error) bool {
	var e *transport.Error
	if !errors.As(err, &e) || e.Temporary() {
		return false
	}
	switch e.StatusCode {
	case http.StatusRequestTimeout, http.StatusRequestedRangeNotSatisfiable, http.StatusTooManyRequests:
		return false
	}
	return e.StatusCode >= 400 && e.StatusCode < 500
}

// errRealm explains an error of go-containerregistry, which does not send credentials to a private address other than
// that of the registry itself.
var errRealm = errors.New("the registry advertises a private IP address as its token server; " +
	"configure a DNS name for it (GitLab: external_url) and try again")

// loginError explains why a login failed.
func loginError(err error) error {
	if strings.Contains(err.Error(), "private or link-local address") { // the library has no type for it
		return fmt.Errorf("%w: %w", errRealm, err)
	}
	return classify(err)
}

// maxBusy is the longest Retry-After that is honored. A longer one is returned to the user as an error.
const maxBusy = 5 * time.Minute

// busyError is a registry's request to retry later (RFC 9110, Retry-After).
type busyError struct {
	error
	after time.Duration
}

func (e *busyError) Error() string {
	return fmt.Sprintf("%v; retry after %s", e.error, e.after)
}

func (e *busyError) Unwrap() error { return e.error }

// RetryAfter implements download.Delayer.
func (e *busyError) RetryAfter() time.Duration { return e.after }

// busy adds the Retry-After delay of resp to err.
func busy(err error, resp *http.Response) error {
	if resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode != http.StatusServiceUnavailable {
		return err
	}
	header := resp.Header.Get("Retry-After")
	after := time.Duration(0)
	if seconds, convErr := strconv.Atoi(header); convErr == nil {
		after = time.Duration(min(seconds, 1<<30)) * time.Second
	} else if date, dateErr := http.ParseTime(header); dateErr == nil {
		after = time.Until(date).Round(time.Second)
	}
	if after <= 0 {
		return err
	}
	return &busyError{err, after}
}
