package rest

import (
	"reflect"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestTypeErrorsUseJSONTerms(t *testing.T) {
	for body, want := range map[string]string{
		`{"dns":"10.77.0.1"}`: `field "dns" has a string; want an array`,
		`{"dns":[true]}`:      `field "dns" has a boolean; want a string`,
		`{"revision":{}}`:     `field "revision" has an object; want a number`,
		`{"revision":1.5}`:    `field "revision" cannot be 1.5`,
		`[]`:                  `the body has an array; want an object`,
		`{"dsn":[]}`:          `unknown field "dsn"`,
	} {
		_, err := Operation{In: reflect.TypeFor[spec.SiteConfig]()}.Decode([]byte(body))
		if err == nil || err.Error() != "cannot read request: "+want {
			t.Errorf("%s: got %v, want %s", body, err, want)
		}
	}
}

func TestUnknownFieldHasCode(t *testing.T) {
	for _, in := range []reflect.Type{reflect.TypeFor[spec.SiteConfig](), reflect.TypeFor[api.Update]()} {
		for body, want := range map[string]api.Code{`{"dsn":[]}`: api.CodeUnknownField, `[]`: ""} {
			_, err := Operation{In: in}.Decode([]byte(body))
			if got := api.CodeOf(err); err == nil || got != want {
				t.Errorf("%s as %s: %v has the code %q, want %q", body, in, err, got, want)
			}
		}
	}
}
