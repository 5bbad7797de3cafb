package repository

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/minio/minio-go/v7"

	"roost/appliance/linux/egress"
	"roost/images/sleep"
)

const (
	// requestTimeout limits one request to a target. A pack of 14 MiB then needs 8 kB/s.
	requestTimeout = 30 * time.Minute
	// retryPeriod is the time for which a request is repeated while the target is unreachable. A NAS restarts in it.
	retryPeriod = 5 * time.Minute
	maxPause    = 15 * time.Second
)

var errNoResponse = errors.New("the target does not respond")

// outage is a failed read that is no evidence of damage.
type outage struct{ error }

func (o outage) Unwrap() error { return o.error }

// isUnreachable reports whether a request has failed because of the network, or a server that is out of service.
func isUnreachable(err error) bool {
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return response.StatusCode >= http.StatusInternalServerError &&
			response.StatusCode <= http.StatusGatewayTimeout && response.StatusCode != http.StatusNotImplemented
	}
	return isDisconnected(err) || errors.As(err, &reconnectError{}) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.As(err, new(*net.OpError)) || errors.As(err, new(*url.Error)) ||
		errors.Is(err, context.DeadlineExceeded)
}

// do runs a request, and repeats it with pauses while the target is unreachable. If that lasts, it aborts the
// operation, whose further requests would each wait as long.
func (t *target) do(ctx context.Context, request func(context.Context) error) error {
	var deadline time.Time
	backoff := sleep.Backoff{First: time.Second, Max: maxPause}
	for retries := 0; ctx.Err() == nil; retries++ {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		err := request(limited)
		expired := limited.Err() // an interrupted list may have no error
		cancel()
		if expired == nil && !isUnreachable(err) {
			if err == nil {
				t.reportProgress()
			}
			return err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(retryPeriod)
		}
		if expired != nil || time.Now().After(deadline) {
			err = fmt.Errorf("%w: %w; check it and the network", errNoResponse, cmp.Or(expired, err))
			abort(ctx, err)
			return cmp.Or(context.Cause(ctx), err)
		}
		backoff.Wait(ctx, retries)
	}
	return context.Cause(ctx)
}

// awaitConnection repeats the first request to a target like any other. Waiting does not repair a certificate.
func awaitConnection(ctx context.Context, dial func() (blob.Storage, error)) (storage blob.Storage, err error) {
	var dialErr error
	err = new(target).do(ctx, func(context.Context) error { // the connection outlives the context of the request
		storage, dialErr = dial()
		if errors.As(dialErr, new(*tls.CertificateVerificationError)) || errors.Is(dialErr, egress.ErrForbidden) {
			return nil
		}
		return dialErr
	})
	return storage, cmp.Or(err, dialErr)
}

// abortKey is the key of the function that cancels the context of an operation.
type abortKey struct{}

// abortable returns a context for calls of kopia, and a function that ends it. That replaces the error of the calls
// with the cause of an [abort].
func abortable(parent context.Context) (_ context.Context, end func(*error)) {
	ctx, cancel := context.WithCancelCause(parent)
	return context.WithValue(ctx, abortKey{}, cancel), func(err *error) {
		*err = cmp.Or(context.Cause(ctx), *err)
		cancel(nil)
	}
}

// abort ends the operation to which a request belongs, unless the request has failed because it was canceled.
func abort(ctx context.Context, cause error) {
	if cancel, ok := ctx.Value(abortKey{}).(context.CancelCauseFunc); ok && cause != nil && ctx.Err() == nil {
		cancel(outage{cause})
	}
}
