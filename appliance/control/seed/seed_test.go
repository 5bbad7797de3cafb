package seed

import (
	"reflect"
	"testing"

	"roost/appliance/api"
	"roost/appliance/trust"
)

// TestSelectorDefaults checks the approval against the defaults that the configuration reference states.
func TestSelectorDefaults(t *testing.T) {
	a := autoApprove(&trust.Selector{Any: true})(&api.Host{}, nil)
	for name, got := range map[string]string{"Name": a.Name, "Personality": string(a.Personality)} {
		if f, _ := reflect.TypeFor[trust.Selector]().FieldByName(name); got != f.Tag.Get("default") {
			t.Errorf("%s is %q, but the documented default is %q", name, got, f.Tag.Get("default"))
		}
	}
}
