package server

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestSettingsHeader checks that only a client that declares it is taken to know every setting.
func TestSettingsHeader(t *testing.T) {
	const body = `{"schema": 1}`
	type partial interface{ PartialRequest() string }
	for _, in := range []reflect.Type{reflect.TypeFor[spec.SiteConfig](), reflect.TypeFor[spec.Config]()} {
		r := route{method: http.MethodPut, in: in}
		r.handle = func(_ *call, in any) (any, error) { return in.(partial).PartialRequest(), nil }
		for header, want := range map[string]string{"": body, "some": body, "all": ""} {
			request := httptest.NewRequest(http.MethodPut, "/v1/site/config", nil)
			request.Header.Set(api.SettingsHeader, header)
			got, err := new(Server).invoke(&call{ctx: t.Context(), request: request}, r, []byte(body))
			if err != nil || got != want {
				t.Errorf("%v with the header %q: got %q and %v, want %q", in, header, got, err, want)
			}
		}
	}
}
