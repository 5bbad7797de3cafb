package schema

import (
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// protocol is a transport protocol.
type protocol string

const (
	tcp protocol = "tcp"
	udp protocol = "udp"
)

type metadata struct {
	Created time.Time `json:"created,omitzero" readOnly:"true"` // time of creation
}

// service is a network service.
type service struct {
	metadata
	// Name identifies the [Service] in logs.
	//
	// This paragraph is not published.
	Name   string            `json:"name" example:"007"`
	Ports  []port            `json:"ports,omitempty" example:"[{number: 53}]"` // Ports are the listening ports
	Labels map[string]string `json:"labels,omitempty" enum:"a,b"`
	Hidden string            `json:"-"`
}

type port struct {
	Number   int      `json:"number" minimum:"1" maximum:"65535"` // port number
	Protocol protocol `json:"protocol,omitempty" default:"tcp"`
}

func serviceSchema() (*Schema, error) {
	return Document(reflect.TypeFor[service](), "Service", Options{Sources: []fs.FS{os.DirFS(".")}, Strict: true})
}

func ExampleTable() {
	s, err := serviceSchema()
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s", Table(Fields(s)))
	// Output:
	// | Field | Type | Default | Values | Example | Description |
	// | --- | --- | --- | --- | --- | --- |
	// | `created` | string, read-only |  |  |  | Time of creation. |
	// | `name` | string, required |  |  | `"007"` | Identifies the Service in logs. |
	// | `ports` | list of objects |  |  | `[{number: 53}]` | The listening ports. |
	// | `ports[].number` | integer, required |  | 1 to 65535 |  | Port number. |
	// | `ports[].protocol` | string | `tcp` | tcp, udp |  | A transport protocol. |
	// | `labels` | map of strings |  | a, b |  |  |
}

func TestDocumentValidates(t *testing.T) {
	s, err := serviceSchema()
	if err != nil {
		t.Fatal(err)
	}
	if got := Undescribed(s); !slices.Equal(got, []string{"labels"}) {
		t.Errorf("undescribed: %v", got)
	}
	resolved, err := s.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	type object = map[string]any
	for _, test := range []struct {
		port  object
		valid bool
	}{
		{object{"number": 53, "protocol": string(udp)}, true},
		{object{"number": 0}, false},
		{object{"protocol": string(tcp)}, false},
		{object{"number": 53, "protocol": "sctp"}, false},
		{object{"number": 53, "unknown": 1}, false},
	} {
		if err := resolved.Validate(object{"name": "dns", "ports": []any{test.port}}); (err == nil) != test.valid {
			t.Errorf("%v: %v", test.port, err)
		}
	}
}

func TestReferences(t *testing.T) {
	type tree struct {
		Children []*tree `json:"children"`
	}
	g := New(Options{RefPrefix: "#/$defs/"})
	if ref := g.For(reflect.TypeFor[*tree]()).Ref; ref != "#/$defs/tree" || g.Err() != nil {
		t.Fatalf("reference %q, error %v", ref, g.Err())
	}
	if ref := g.Definitions()["tree"].Properties["children"].Items.Ref; ref != "#/$defs/tree" {
		t.Errorf("children refer to %q", ref)
	}
}

func TestNameCollision(t *testing.T) {
	type Location struct {
		Zone time.Location `json:"zone"`
	}
	g := New(Options{RefPrefix: "#/$defs/"})
	g.For(reflect.TypeFor[Location]())
	if err := g.Err(); err == nil || !strings.Contains(err.Error(), "time.Location: schema.Location") {
		t.Errorf("error %v does not name both types", err)
	}
}

func TestInvalidTag(t *testing.T) {
	type invalid struct {
		Count int `json:"count" minimum:"one"`
	}
	_, err := Document(reflect.TypeFor[invalid](), "", Options{})
	if err == nil || !strings.Contains(err.Error(), "Count") {
		t.Errorf("error %v does not name the field", err)
	}
}
