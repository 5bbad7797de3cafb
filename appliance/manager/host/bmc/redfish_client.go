package bmc

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const maxResponse = 8 << 20 // bytes

// redfishClient sends the requests of one connection.
type redfishClient struct {
	transport               http.RoundTripper
	address, user, password string
}

// statusError is a response with an error status.
type statusError struct {
	code int
	id   string // MessageId; may be empty
}

func (e *statusError) Error() string {
	text := fmt.Sprintf("the BMC responds with %d %s", e.code, http.StatusText(e.code))
	if e.code == http.StatusUnauthorized {
		text = errDenied().Error()
	}
	if e.id != "" {
		text += " (" + e.id + ")"
	}
	return text
}

func hasStatus(err error, codes ...int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && slices.Contains(codes, e.code)
}

// isBusy reports whether a BMC has refused a request that it may accept in another state. iLO and iDRAC use 400.
func isBusy(err error) bool {
	return hasStatus(err, http.StatusBadRequest, http.StatusConflict, http.StatusInternalServerError,
		http.StatusServiceUnavailable)
}

// messageID returns the most specific ID in the body of an error, whose structure differs among vendors. The rest is
// dropped, because it may repeat the request with its password.
func messageID(body []byte, password string) string {
	for _, property := range []string{"MessageI[dD]", "code"} {
		match := regexp.MustCompile(`"` + property + `"\s*:\s*"([\w.]{1,80})"`).FindSubmatch(body)
		if match != nil && (password == "" || !bytes.Contains(match[1], []byte(password))) {
			return string(match[1])
		}
	}
	return ""
}

// do sends a request, and returns the body and the ETag of the response.
func (c *redfishClient) do(ctx context.Context, method, path, etag string, body []byte) ([]byte, string, error) {
	if strings.HasPrefix(path, "/") { // the transport checks the address of a full URL
		path = c.address + path
	}
	request, err := http.NewRequestWithContext(ctx, method, path, bytes.NewReader(body))
	if err != nil {
		return nil, "", err
	}
	client := &http.Client{Transport: c.transport, Timeout: readTimeout}
	request.Header = http.Header{"Accept": {"application/json"}, "OData-Version": {"4.0"}}
	if c.user != "" {
		request.SetBasicAuth(c.user, c.password)
	}
	if body != nil {
		client.Timeout = commandTimeout
		request.Header.Set("Content-Type", "application/json")
	}
	if etag != "" {
		request.Header.Set("If-Match", etag)
	}
	response, err := client.Do(request)
	if e, ok := errors.AsType[*url.Error](err); ok {
		if err = e.Err; e.Timeout() {
			err = errors.New("the BMC does not respond in time")
		}
	}
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(http.MaxBytesReader(nil, response.Body, maxResponse))
	if response.StatusCode >= http.StatusMultipleChoices {
		err = &statusError{response.StatusCode, messageID(body, c.password)}
	}
	return body, response.Header.Get("ETag"), err
}

// get reads a resource, and ignores properties of the wrong type. The result is empty after an error, and for an empty
// path.
func (c *redfishClient) get(ctx context.Context, path string) (*resource, error) {
	r := &resource{}
	if path == "" {
		return r, nil
	}
	body, etag, err := c.do(ctx, http.MethodGet, path, "", nil)
	if err != nil {
		return r, err
	}
	if _, malformed := errors.AsType[*json.SyntaxError](json.Unmarshal(body, r)); malformed {
		return r, errors.New("the BMC's response is not JSON")
	}
	r.Path = path
	r.ETag = cmp.Or(etag, r.ETag)
	return r, nil
}

// send changes a resource. BMCs disagree on the form of the ETag that they want, so it tries each.
func (c *redfishClient) send(ctx context.Context, method, path, etag string, value any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	strong := strings.TrimPrefix(etag, "W/")
	for _, form := range slices.Compact([]string{etag, strong, strings.Trim(strong, `"`), "", "*"}) {
		_, _, err = c.do(ctx, method, path, form, body)
		if !hasStatus(err, http.StatusPreconditionFailed, http.StatusPreconditionRequired) {
			break
		}
	}
	return err
}

// members iterates over a collection, whose first page is given. It ends even if the pages form a loop.
func members(page *resource, get func(path string) *resource) iter.Seq[*resource] {
	return func(yield func(*resource) bool) {
		for left := maxRecords; left > 0; left -= 10 {
			for _, member := range page.Members {
				left--
				if left < 0 {
					return
				}
				if member.ID == "" { // only a link
					member = get(member.Path)
				}
				if member.Path+member.ID != "" && !yield(member) {
					return
				}
			}
			if page.NextPage == "" {
				return
			}
			page = get(page.NextPage)
		}
	}
}
