package schema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// applyTags sets the keywords that the struct tags of a field declare.
func applyTags(s *Schema, tag reflect.StructTag) error {
	s.Title = cmp.Or(tag.Get("title"), s.Title)
	s.ReadOnly = tag.Get("readOnly") == "true"
	s.WriteOnly = tag.Get("writeOnly") == "true"
	if text, ok := tag.Lookup("default"); ok {
		value, err := parseValue(s, text)
		if err == nil {
			s.Default, err = json.Marshal(value)
		}
		if err != nil {
			return fmt.Errorf("default: %w", err)
		}
	}
	if text, ok := tag.Lookup("example"); ok {
		value, err := parseValue(s, text)
		if err != nil {
			return fmt.Errorf("example: %w", err)
		}
		s.Examples = []any{value}
	}
	return applyConstraints(leaf(s), tag)
}

func applyConstraints(s *Schema, tag reflect.StructTag) error {
	s.Pattern = cmp.Or(tag.Get("pattern"), s.Pattern)
	s.Format = cmp.Or(tag.Get("format"), s.Format)
	switch list := tag.Get("enum"); list {
	case "":
	case "-":
		s.Enum = nil
	default:
		s.Enum = nil
		for text := range strings.SplitSeq(list, ",") {
			value, err := parseValue(s, text)
			if err != nil {
				return fmt.Errorf("enum: %w", err)
			}
			s.Enum = append(s.Enum, value)
		}
	}
	return errors.Join(parseBound(&s.Minimum, tag.Get("minimum")), parseBound(&s.Maximum, tag.Get("maximum")))
}

func parseBound(bound **float64, text string) error {
	if text == "" {
		return nil
	}
	n, err := strconv.ParseFloat(text, 64)
	*bound = &n
	return err
}

// parseValue decodes the value of a tag: verbatim for a string, as YAML for other types.
func parseValue(s *Schema, text string) (value any, err error) {
	if s.Type == "string" {
		return text, nil
	}
	err = yaml.Unmarshal([]byte(text), &value)
	return value, err
}

// element returns the schema of the elements of a list or map, and nil for other schemas.
func element(s *Schema) *Schema {
	if s.Type == "object" && s.Properties == nil {
		return s.AdditionalProperties
	}
	return s.Items
}

// leaf returns the schema of the innermost elements of a list or map, and s itself for other schemas.
func leaf(s *Schema) *Schema {
	for element(s) != nil {
		s = element(s)
	}
	return s
}
