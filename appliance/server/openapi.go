package server

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/appliance/api"
	"roost/images/schema"
)

//go:embed operations.yaml
var operationsYAML []byte

// apiDocs is the content of operations.yaml.
type apiDocs struct {
	Description string
	Tags        []tag
	Parameters  map[string]parameterDocs
	Operations  map[string]operationDocs
}

type operationDocs struct {
	Tag, Summary, Description string
	Parameters                map[string]parameterDocs
	Reads, Requires           []string // fields of the request body
}

type parameterDocs struct {
	Type, Description string
	Enum              []any
}

// The types below are the parts of OpenAPI 3.1 that the document uses.

type tag struct {
	Name        string `json:"name"`
	Description string `json:"description"`
}

type operation struct {
	method, path string

	ID          string              `json:"operationId"`
	Tags        []string            `json:"tags"`
	Summary     string              `json:"summary"`
	Description string              `json:"description"`
	Access      access              `json:"x-access"`
	Security    []map[string][]any  `json:"security"`
	Parameters  []parameter         `json:"parameters,omitempty"`
	RequestBody *requestBody        `json:"requestBody,omitempty"`
	Responses   map[string]response `json:"responses"`
}

type parameter struct {
	Name        string         `json:"name"`
	In          string         `json:"in"`
	Description string         `json:"description"`
	Required    bool           `json:"required,omitempty"`
	Schema      *schema.Schema `json:"schema"`
}

type requestBody struct {
	Required bool    `json:"required"`
	Content  content `json:"content"`
}

type response struct {
	Ref         string  `json:"$ref,omitempty"`
	Description string  `json:"description,omitempty"`
	Content     content `json:"content,omitempty"`
}

type content map[string]mediaType

type mediaType struct {
	Schema *schema.Schema `json:"schema,omitempty"`
}

// apiModel joins the route table, operations.yaml and the schemas. [OpenAPI] and [Reference] render it.
type apiModel struct {
	docs       apiDocs
	operations []*operation // in the order of the route table
	schemas    *schema.Generator
	problem    *schema.Schema
	errs       []error
}

// OpenAPI returns the OpenAPI 3.1 document that controllers serve at /v1/openapi.json, as indented JSON.
func OpenAPI() ([]byte, error) {
	m, err := newAPIModel()
	if err != nil {
		return nil, err
	}
	return m.document("Roost site control", object{
		"url": "https://{controller}:7443",
		"variables": object{"controller": object{
			"default":     "controller.roost.internal",
			"description": "A site address, or the address of a controller. The default is in every certificate.",
		}},
	})
}

type object = map[string]any

func (m *apiModel) document(title string, server object) ([]byte, error) {
	paths := map[string]map[string]*operation{}
	for _, o := range m.operations {
		if paths[o.path] == nil {
			paths[o.path] = map[string]*operation{}
		}
		paths[o.path][strings.ToLower(o.method)] = o
	}
	text, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info":    object{"title": title, "version": "1", "description": m.docs.Description},
		"servers": []object{server},
		"tags":    m.docs.Tags,
		"paths":   paths,
		"components": object{
			"schemas": m.schemas.Definitions(),
			"responses": object{"Problem": response{
				Description: "The request failed.", Content: content{"application/problem+json": {m.problem}},
			}},
			"securitySchemes": object{"certificate": object{
				"type": "mutualTLS", "description": "The TLS client certificate of an operator or a host.",
			}},
		},
	}, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("cannot encode OpenAPI document: %w", err)
	}
	return append(text, '\n'), nil
}

func (s *Server) openAPI(*call, any) (any, error) {
	text, err := s.document()
	return json.RawMessage(text), err
}

func newAPIModel() (*apiModel, error) {
	return buildAPIModel(operationsYAML, New(Config{}).routes, siteSchemaName)
}

func buildAPIModel(docs []byte, routes []route, schemaName func(reflect.Type) string) (*apiModel, error) {
	m := &apiModel{schemas: newSchemaGenerator(schemaName)}
	decoder := yaml.NewDecoder(bytes.NewReader(docs))
	decoder.KnownFields(true)
	if err := decoder.Decode(&m.docs); err != nil {
		return nil, fmt.Errorf("cannot read operations.yaml: %w", err)
	}
	m.problem = m.schemas.For(reflect.TypeFor[api.Problem]())
	for _, r := range routes {
		m.operations = append(m.operations, m.operation(r))
	}
	return m, errors.Join(append(m.errs, m.schemas.Err())...)
}

func (m *apiModel) operation(r route) *operation {
	docs := m.docs.Operations[r.id]
	problem := response{Ref: "#/components/responses/Problem"}
	o := &operation{
		method: r.method, path: r.path,
		ID: r.id, Tags: []string{docs.Tag}, Summary: docs.Summary, Description: docs.Description, Access: r.access,
		Security:   []map[string][]any{},
		Parameters: m.parameters(r),
		Responses:  map[string]response{"4XX": problem, "default": problem},
	}
	if r.access != anyone {
		o.Security = append(o.Security, map[string][]any{"certificate": {}})
	}
	if r.root {
		o.Description += " The site's root certificate and key are also accepted as the client certificate."
	}
	switch {
	case r.consumes != "":
		o.RequestBody = &requestBody{Required: true, Content: content{r.consumes: {}}}
	case r.in != nil:
		body := m.schemas.Object(r.in)
		m.restrict(r.id, body, docs.Reads)
		body.Required = docs.Requires
		o.RequestBody = &requestBody{Required: !r.bodyOptional, Content: content{"application/json": {body}}}
	}
	status, success := m.success(r)
	o.Responses[status] = success
	if r.pending != "" {
		o.Responses["202"] = response{Description: r.pending}
	}
	return o
}

var pathParameter = regexp.MustCompile(`\{(\w+)\}`)

func (m *apiModel) parameters(r route) (list []parameter) {
	add := func(name, in string) {
		docs, ok := m.docs.Operations[r.id].Parameters[name]
		if !ok {
			docs = m.docs.Parameters[name]
		}
		list = append(list, parameter{
			Name: name, In: in, Description: docs.Description, Required: in == "path",
			Schema: &schema.Schema{Type: cmp.Or(docs.Type, "string"), Enum: docs.Enum},
		})
	}
	for _, match := range pathParameter.FindAllStringSubmatch(r.path, -1) {
		add(match[1], "path")
	}
	for _, name := range r.query {
		add(name, "query")
	}
	if r.header != "" {
		add(r.header, "header")
	}
	return list
}

// restrict marks the properties of a request body as read-only unless the server reads them. With no fields, it reads
// all. A field such as release.digest inlines the nested object and restricts that too.
func (m *apiModel) restrict(id string, body *schema.Schema, fields []string) {
	nested := map[string][]string{}
	for _, field := range fields {
		name, rest, isNested := strings.Cut(field, ".")
		if body.Properties[name] == nil {
			m.errs = append(m.errs, fmt.Errorf("cannot describe %s: its body has no field %s", id, name))
		} else if isNested {
			nested[name] = append(nested[name], rest)
		}
	}
	for name, property := range body.Properties {
		if nested[name] == nil {
			property.ReadOnly = property.ReadOnly || fields != nil && !slices.Contains(fields, name)
			continue
		}
		inner := m.schemas.Definitions()[strings.TrimPrefix(property.Ref, schemaPrefix)].CloneSchemas()
		inner.Description, inner.Required = property.Description, nil
		m.restrict(id, inner, nested[name])
		body.Properties[name] = inner
	}
}

// success returns the status and the description of a route's successful response.
func (m *apiModel) success(r route) (status string, _ response) {
	ok := func(description, media string, s *schema.Schema) (string, response) {
		return "200", response{Description: description, Content: content{media: {s}}}
	}
	switch {
	case r.produces == webSocket:
		return "101", response{Description: "The connection is now a WebSocket."}
	case r.produces == mediaZip:
		return ok("A backup of the site.", r.produces, nil)
	case r.produces == mediaBytes:
		return ok("The bytes of a connection.", r.produces, nil)
	case r.produces == mediaGzip:
		return ok("A dump of OpenStack's databases.", r.produces, nil)
	case r.produces == mediaTSV:
		return ok("A cursor, and then one row of the history per line.", r.produces, nil)
	case r.produces == mediaMetrics:
		return ok("Metrics in the Prometheus text format.", "text/plain", nil)
	case r.produces == mediaEventStream:
		return ok("Server-sent events. The data of each is one JSON object.", r.produces, m.schemas.For(r.out))
	case r.produces == mediaJSONLines:
		return ok("One JSON object per line.", r.produces, m.schemas.For(r.out))
	case r.out != nil:
		return ok("Success.", "application/json", m.schemas.For(r.out))
	case r.method == http.MethodGet:
		return ok("Success.", "application/json", &schema.Schema{Type: "object"})
	}
	return "204", response{Description: "Success, with no body."}
}
