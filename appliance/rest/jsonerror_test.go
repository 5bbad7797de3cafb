package rest

import (
	"reflect"
	"testing"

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
