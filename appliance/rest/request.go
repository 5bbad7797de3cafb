package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"roost/appliance/api"
	"roost/images/spelling"
)

// BodyLimit is the default limit of a request body, in bytes.
const BodyLimit = 64 << 10

// ReadBody reads the body of a request, up to the operation's limit.
func (o Operation) ReadBody(w http.ResponseWriter, request *http.Request) ([]byte, error) {
	limit := cmp.Or(o.Limit, BodyLimit)
	body, err := io.ReadAll(http.MaxBytesReader(w, request.Body, limit))
	if err != nil {
		return nil, api.Invalid.Errorf("cannot read request: its body is truncated or larger than %d bytes", limit)
	}
	return body, nil
}

// Decode reads one JSON value, and returns a pointer to an In, or nil if the operation has none. Unless the operation
// is lenient, an unknown field is an error, so that a misspelled option is not taken as absent.
func (o Operation) Decode(body []byte) (any, error) {
	if o.In == nil {
		return nil, nil
	}
	in := reflect.New(o.In).Interface()
	if len(bytes.TrimSpace(body)) == 0 {
		if o.BodyOptional {
			return in, nil
		}
		return nil, api.Invalid.Errorf("cannot read request: it needs a JSON body; /v1/openapi.json describes it")
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	if !o.Lenient {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(in); err != nil {
		return nil, unreadable(describeJSONError(err), jsonErrorCode(err))
	}
	if carrier, ok := in.(interface{ CheckKnown() error }); ok && !o.Lenient { // it accepts unknown fields
		if err := carrier.CheckKnown(); err != nil {
			return nil, unreadable(err.Error(), api.CodeUnknownField)
		}
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, api.Invalid.Errorf("cannot read request: there is more than one JSON value")
	}
	return in, nil
}

// unreadable returns the error for a body that cannot be decoded.
func unreadable(cause string, code api.Code) error {
	// frozen: release 0.4 matches this prefix, followed by the decoder's words for an unknown field
	return api.Invalid.Errorf("cannot read request: %s", cause).WithCode(code)
}

// maxWarnings limits the Warning headers of a response.
const maxWarnings = 5

// WarnUnknownParameters adds a Warning header for each query parameter that the route does not read, as the Kubernetes
// API server does for unknown fields. Refusing them would break clients of newer releases, which add options as query
// parameters because older controllers ignore those. It reports whether there are any.
func (o Operation) WarnUnknownParameters(w http.ResponseWriter, request *http.Request) bool {
	if request.URL.RawQuery == "" {
		return false
	}
	unknown := slices.DeleteFunc(slices.Sorted(maps.Keys(request.URL.Query())), func(name string) bool {
		return slices.Contains(o.Query, name)
	})
	for _, name := range unknown[:min(len(unknown), maxWarnings)] {
		text := fmt.Sprintf("unknown query parameter '%.64s' is ignored", url.QueryEscape(name))
		if nearest := spelling.Nearest(name, o.Query); nearest != "" {
			text += "; did you mean '" + nearest + "'?"
		}
		w.Header().Add("Warning", `299 - "`+text+`"`)
	}
	return len(unknown) > 0
}

// SameOrigin refuses the changes that the page of another origin requests. A browser presents its certificate
// regardless of which page triggered the request.
func SameOrigin(next http.Handler) http.Handler {
	protection := http.NewCrossOriginProtection()
	protection.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		Fail(w, api.Denied.Errorf("cannot serve request: cross-origin requests are not allowed"))
	}))
	return protection.Handler(next)
}
