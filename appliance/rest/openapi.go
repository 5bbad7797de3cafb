package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/schema"
)

const schemaPrefix = "#/components/schemas/"

// API is the input of [Describe].
type API struct {
	Title     string
	Server    map[string]any // OpenAPI Server Object
	Docs      []byte         // content of operations.yaml, which has the prose
	Endpoints []Endpoint

	// SchemaName returns the name of a type's schema. A struct for which it returns "" is inlined.
	SchemaName func(reflect.Type) string
	Sources    []fs.FS // Go files with the types of bodies, besides those of the packages api, spec and images
}

// Endpoint is an operation with the description of its callers.
type Endpoint struct {
	Operation
	Access string // class of callers
	Public bool   // the endpoint needs no client certificate
	Note   string // sentence that follows its description; may be empty
}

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
	Access      string              `json:"x-access"`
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

// Description joins a route table, operations.yaml and the schemas of the bodies.
type Description struct {
	title      string
	server     object
	docs       apiDocs
	operations []*operation // operations in the order of the route table
	schemas    *schema.Generator
	problem    *schema.Schema
	errs       []error
}

// Describe returns the description of an API.
func Describe(a API) (*Description, error) {
	sources := []fs.FS{api.Sources(), spec.Sources(), catalogue.Sources(), images.Sources()}
	options := schema.Options{Sources: slices.Concat(a.Sources, sources), RefPrefix: schemaPrefix, Name: a.SchemaName}
	d := &Description{title: a.Title, server: a.Server, schemas: schema.New(options)}
	decoder := yaml.NewDecoder(bytes.NewReader(a.Docs))
	decoder.KnownFields(true)
	if err := decoder.Decode(&d.docs); err != nil {
		return nil, fmt.Errorf("cannot read operations.yaml: %w", err)
	}
	d.problem = d.schemas.For(reflect.TypeFor[api.Problem]())
	for _, e := range a.Endpoints {
		d.operations = append(d.operations, d.operation(e))
	}
	return d, errors.Join(append(d.errs, d.schemas.Err())...)
}

type object = map[string]any

// OpenAPI returns the OpenAPI 3.1 document, as indented JSON.
func (d *Description) OpenAPI() ([]byte, error) {
	paths := map[string]map[string]*operation{}
	for _, o := range d.operations {
		if paths[o.path] == nil {
			paths[o.path] = map[string]*operation{}
		}
		paths[o.path][strings.ToLower(o.method)] = o
	}
	text, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info":    object{"title": d.title, "version": "1", "description": d.docs.Description},
		"servers": []object{d.server},
		"tags":    d.docs.Tags,
		"paths":   paths,
		"components": object{
			"schemas": d.schemas.Definitions(),
			"responses": object{"Problem": response{
				Description: "The request failed.", Content: content{"application/problem+json": {d.problem}},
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

func (d *Description) operation(e Endpoint) *operation {
	docs := d.docs.Operations[e.ID]
	problem := response{Ref: "#/components/responses/Problem"}
	o := &operation{
		method: e.Method, path: e.Path,
		ID: e.ID, Tags: []string{docs.Tag}, Summary: docs.Summary, Description: docs.Description, Access: e.Access,
		Security:   []map[string][]any{},
		Parameters: d.parameters(e),
		Responses:  map[string]response{"4XX": problem, "default": problem},
	}
	if !e.Public {
		o.Security = append(o.Security, map[string][]any{"certificate": {}})
	}
	if e.Note != "" {
		o.Description += " " + e.Note
	}
	switch {
	case e.Consumes != "":
		o.RequestBody = &requestBody{Required: true, Content: content{e.Consumes: {}}}
	case e.In != nil:
		body := d.schemas.Object(e.In)
		d.restrict(e.ID, body, docs.Reads)
		body.Required = docs.Requires
		o.RequestBody = &requestBody{Required: !e.BodyOptional, Content: content{"application/json": {body}}}
	}
	status, success := d.success(e)
	o.Responses[status] = success
	if e.Pending != "" {
		o.Responses["202"] = response{Description: e.Pending}
	}
	return o
}

var pathParameter = regexp.MustCompile(`\{(\w+)\}`)

func (d *Description) parameters(e Endpoint) (list []parameter) {
	add := func(name, in string) {
		docs, ok := d.docs.Operations[e.ID].Parameters[name]
		if !ok {
			docs = d.docs.Parameters[name]
		}
		list = append(list, parameter{
			Name: name, In: in, Description: docs.Description, Required: in == "path",
			Schema: &schema.Schema{Type: cmp.Or(docs.Type, "string"), Enum: docs.Enum},
		})
	}
	for _, match := range pathParameter.FindAllStringSubmatch(e.Path, -1) {
		add(match[1], "path")
	}
	for _, name := range e.Query {
		add(name, "query")
	}
	if e.Header != "" {
		add(e.Header, "header")
	}
	return list
}

// restrict marks the properties of a request body as read-only unless the server reads them. With no fields, it reads
// all. A field such as release.digest inlines the nested object and restricts that too.
func (d *Description) restrict(id string, body *schema.Schema, fields []string) {
	nested := map[string][]string{}
	for _, field := range fields {
		name, rest, isNested := strings.Cut(field, ".")
		if body.Properties[name] == nil {
			d.errs = append(d.errs, fmt.Errorf("cannot describe %s: its body has no field %s", id, name))
		} else if isNested {
			nested[name] = append(nested[name], rest)
		}
	}
	for name, property := range body.Properties {
		if nested[name] == nil {
			property.ReadOnly = property.ReadOnly || fields != nil && !slices.Contains(fields, name)
			continue
		}
		inner := d.schemas.Definitions()[strings.TrimPrefix(property.Ref, schemaPrefix)].CloneSchemas()
		inner.Description = property.Description
		inner.Required = nil
		d.restrict(id, inner, nested[name])
		body.Properties[name] = inner
	}
}

// success returns the status and the description of a route's successful response.
func (d *Description) success(e Endpoint) (status string, _ response) {
	ok := func(description, media string, s *schema.Schema) (string, response) {
		return "200", response{Description: description, Content: content{media: {s}}}
	}
	switch {
	case e.Produces == WebSocket:
		return "101", response{Description: "The connection is now a WebSocket."}
	case e.Produces == Zip:
		return ok("A backup of the site.", e.Produces, nil)
	case e.Produces == Bytes:
		return ok("The bytes of a connection.", e.Produces, nil)
	case e.Produces == Gzip:
		return ok("A dump of OpenStack's databases.", e.Produces, nil)
	case e.Produces == TSV:
		return ok("A cursor, and then one row of the history per line.", e.Produces, nil)
	case e.Produces == Metrics:
		return ok("Metrics in the Prometheus text format.", "text/plain", nil)
	case e.Produces == EventStream:
		return ok("Server-sent events. The data of each is one JSON object.", e.Produces, d.schemas.For(e.Out))
	case e.Produces == JSONLines:
		return ok("One JSON object per line.", e.Produces, d.schemas.For(e.Out))
	case e.Out != nil:
		return ok("Success.", "application/json", d.schemas.For(e.Out))
	case e.Method == http.MethodGet:
		return ok("Success.", "application/json", &schema.Schema{Type: "object"})
	}
	return "204", response{Description: "Success, with no body."}
}
