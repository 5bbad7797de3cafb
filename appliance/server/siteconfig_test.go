package server

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestSettingsHeader checks that only a client that declares it is taken to know every setting.
func TestSettingsHeader(t *testing.T) {
	const body = `{"schema": 1}`
	type partial interface{ PartialRequest() string }
	for _, in := range []reflect.Type{reflect.TypeFor[spec.SiteConfig](), reflect.TypeFor[spec.Config]()} {
		var r route
		r.In = in
		for header, want := range map[string]string{"": body, "some": body, "all": ""} {
			request := httptest.NewRequest(http.MethodPut, "/v1/site/config", strings.NewReader(body))
			request.Header.Set(api.SettingsHeader, header)
			config, err := r.readInput(httptest.NewRecorder(), request)
			if err != nil {
				t.Fatal(err)
			}
			if got := config.(partial).PartialRequest(); got != want {
				t.Errorf("%v with the header %q: got %q, want %q", in, header, got, want)
			}
		}
	}
}
