package rest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/images/schema"
)

// Reference returns the reference of the API as a Markdown page: the operations by tag, then the schemas.
func (d *Description) Reference() []byte {
	out := &bytes.Buffer{}
	fmt.Fprintf(out, "# REST API reference\n\n%s", d.docs.Description)
	for _, t := range d.docs.Tags {
		operations := slices.DeleteFunc(slices.Clone(d.operations), func(o *operation) bool {
			return o.Tags[0] != t.Name
		})
		fmt.Fprintf(out, "\n## %s operations\n\n%s\n\n", t.Name, t.Description)
		fmt.Fprint(out, "| Operation | Request | Role |\n| --- | --- | --- |\n")
		for _, o := range operations {
			fmt.Fprintf(out, "| %s | `%s %s` | %s |\n", link(o.Summary), o.method, o.path, o.Access)
		}
		for _, o := range operations {
			writeOperation(out, o)
		}
	}
	fmt.Fprint(out, "\n## Schemas\n\nA field that is not marked as required can be absent from a response.\n")
	schemas := d.schemas.Definitions()
	for _, name := range slices.Sorted(maps.Keys(schemas)) {
		fmt.Fprintf(out, "\n### %s\n\n%s\n\n", name, schemas[name].Description)
		writeFields(out, schema.Fields(schemas[name]))
	}
	return out.Bytes()
}

func writeOperation(out *bytes.Buffer, o *operation) {
	fmt.Fprintf(out, "\n### %s\n\n`%s %s`, role `%s`, operation ID `%s`\n\n%s\n",
		o.Summary, o.method, o.path, o.Access, o.ID, o.Description)
	if len(o.Parameters) > 0 {
		fmt.Fprint(out, "\n| Parameter | In | Type | Description |\n| --- | --- | --- | --- |\n")
	}
	for _, p := range o.Parameters {
		field := schema.Field{Schema: p.Schema}
		kind := field.TypeName()
		if values := field.Values(); values != "" {
			kind += ": " + values
		}
		fmt.Fprintf(out, "| `%s` | %s | %s | %s |\n", p.Name, p.In, kind, p.Description)
	}
	if o.RequestBody != nil {
		writeRequestBody(out, o.RequestBody)
	}
	for _, status := range slices.Sorted(maps.Keys(o.Responses)) {
		r := o.Responses[status]
		if r.Ref != "" {
			continue
		}
		fmt.Fprintf(out, "\nResponse %s: %s", status, r.Description)
		for media, body := range r.Content { // at most one
			if body.Schema != nil && body.Schema.Ref != "" {
				fmt.Fprintf(out, " Schema: %s.", link(strings.TrimPrefix(body.Schema.Ref, schemaPrefix)))
			}
			if media != "application/json" {
				fmt.Fprintf(out, " Content type: `%s`.", media)
			}
		}
		fmt.Fprintln(out)
	}
}

func writeRequestBody(out *bytes.Buffer, body *requestBody) {
	for media, content := range body.Content { // exactly one
		if content.Schema == nil {
			fmt.Fprintf(out, "\nRequest body: `%s`.\n", media)
			continue
		}
		if body.Required {
			fmt.Fprint(out, "\nRequest body:\n\n")
		} else {
			fmt.Fprint(out, "\nRequest body, optional:\n\n")
		}
		writeFields(out, slices.DeleteFunc(schema.Fields(content.Schema), func(f schema.Field) bool {
			return f.ReadOnly
		}))
	}
}

// writeFields writes a table of fields, followed by links to the schemas that they refer to.
func writeFields(out *bytes.Buffer, fields []schema.Field) {
	out.Write(schema.Table(fields))
	var links []string
	for _, f := range fields {
		for _, s := range []*schema.Schema{f.Schema, f.Items, f.AdditionalProperties} {
			if s != nil && s.Ref != "" {
				links = append(links, link(strings.TrimPrefix(s.Ref, schemaPrefix)))
			}
		}
	}
	slices.Sort(links)
	if len(links) > 0 {
		fmt.Fprintf(out, "\nSee %s.\n", strings.Join(slices.Compact(links), ", "))
	}
}

// link returns a Markdown link to a heading of the page.
func link(heading string) string {
	anchor := strings.NewReplacer(" ", "-", "'", "").Replace(strings.ToLower(heading))
	return "[" + heading + "](#" + anchor + ")"
}
