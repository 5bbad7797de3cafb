package rest

import (
	"fmt"
	"maps"
	"slices"

	"roost/images/schema"
)

// Gaps lists the operations, parameters, schemas and properties that have no description, and the entries of
// operations.yaml that do not fit the route table.
func (d *Description) Gaps() (gaps []string) {
	for name, s := range d.schemas.Definitions() {
		gaps = append(gaps, schemaGaps(name, s)...)
	}
	unused := maps.Clone(d.docs.Operations)
	for _, o := range d.operations {
		gaps = append(gaps, d.operationGaps(o)...)
		delete(unused, o.ID)
	}
	for id := range unused {
		gaps = append(gaps, fmt.Sprintf("operations.yaml describes %s, which no route has", id))
	}
	slices.Sort(gaps)
	return gaps
}

func (d *Description) operationGaps(o *operation) (gaps []string) {
	tagged := slices.ContainsFunc(d.docs.Tags, func(t tag) bool { return t.Name == o.Tags[0] })
	if !tagged || o.Summary == "" || o.Description == "" {
		gaps = append(gaps, o.ID+" needs a tag, a summary and a description in operations.yaml")
	}
	for _, p := range o.Parameters {
		if p.Description == "" {
			gaps = append(gaps, fmt.Sprintf("parameter %s of %s has no description in operations.yaml", p.Name, o.ID))
		}
	}
	body := o.RequestBody
	if body == nil || body.Content["application/json"].Schema == nil {
		return gaps
	}
	s := body.Content["application/json"].Schema
	for _, name := range s.Required {
		if !body.Required || s.Properties[name] == nil || s.Properties[name].ReadOnly {
			gaps = append(gaps, fmt.Sprintf("%s cannot require the field %s", o.ID, name))
		}
	}
	return append(gaps, schemaGaps("the body of "+o.ID, s)...)
}

func schemaGaps(name string, s *schema.Schema) []string {
	paths := schema.Undescribed(s)
	if s.Description != "" && len(paths) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s or its properties %v have no description; comment the Go type", name, paths)}
}
