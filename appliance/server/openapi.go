package server

import (
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"strings"

	"roost/appliance/api"
	"roost/appliance/rest"
)

//go:embed operations.yaml
var operationsYAML []byte

//go:embed bodies.go
var sources embed.FS

// OpenAPI returns the OpenAPI 3.1 document that controllers serve at /v1/openapi.json, as indented JSON.
func OpenAPI() ([]byte, error) {
	d, err := describe()
	if err != nil {
		return nil, err
	}
	return d.OpenAPI()
}

// Reference returns the reference of the REST API as a Markdown page.
func Reference() ([]byte, error) {
	d, err := describe()
	if err != nil {
		return nil, err
	}
	return d.Reference(), nil
}

func describe() (*rest.Description, error) {
	var endpoints []rest.Endpoint
	for _, r := range New(Config{}).routes {
		e := rest.Endpoint{Operation: r.Operation, Access: string(r.access), Public: r.access == anyone}
		if r.root {
			e.Note = "The site's root certificate and key are also accepted as the client certificate."
		}
		if r.vmOperators != refusesVMOperators {
			e.Note = strings.TrimSpace(e.Note + " The role `vm-operator` may also call it, for what is their own.")
		}
		endpoints = append(endpoints, e)
	}
	controller := map[string]any{
		"default":     "controller.roost.internal",
		"description": "A site address, or the address of a controller. The default is in every certificate.",
	}
	address := fmt.Sprintf("https://{controller}:%d", api.Port)
	server := map[string]any{"url": address, "variables": map[string]any{"controller": controller}}
	return rest.Describe(rest.API{
		Title: "Roost site control", Server: server, Docs: operationsYAML, Endpoints: endpoints,
		SchemaName: siteSchemaName, Sources: []fs.FS{sources},
	})
}

func (s *Server) openAPIRoute() route {
	r := on(http.MethodGet, "/v1/openapi.json", anyone, "describeThisAPI",
		func(*call, *nothing) (json.RawMessage, error) { return s.document() })
	r.Out = nil // the document has no schema
	return r
}
