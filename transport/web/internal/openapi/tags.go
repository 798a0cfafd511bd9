package openapi

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/web/internal/jsonbody"
)

// The tags that restrict a value, by the kind of value that they apply to.
var (
	numberTags = []string{"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"}
	textTags   = []string{"minLength", "maxLength", "pattern", "encoding"}
	listTags   = []string{"minItems", "maxItems", "uniqueItems"}
	mapTags    = []string{"minProperties", "maxProperties"}
	ruleTags   = slices.Concat(numberTags, textTags, listTags, mapTags, []string{"enum", "const", "format"})
)

// valueTags are the tags that hold a value of the field.
var valueTags = []string{"enum", "const", "default", "example"}

// firstTag returns the value of the first of the tags that a field has, or "".
func firstTag(f reflect.StructField, tags []string) string {
	for _, tag := range tags {
		if value := f.Tag.Get(tag); value != "" {
			return value
		}
	}
	return ""
}

func hasRules(f reflect.StructField) bool { return firstTag(f, ruleTags) != "" }

// fieldWithRules returns a member with such tags, at any depth of a type.
func fieldWithRules(t reflect.Type, seen map[reflect.Type]bool) (jsonbody.Member, bool) {
	if seen[t] {
		return jsonbody.Member{}, false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return fieldWithRules(t.Elem(), seen)
	case reflect.Struct:
		for _, m := range jsonbody.Members(t) {
			if hasRules(m.Field) {
				return m, true
			}
			if inner, ok := fieldWithRules(m.Field.Type, seen); ok {
				return inner, true
			}
		}
	}
	return jsonbody.Member{}, false
}

// checkTags returns an error if a tag of a field would have no effect on the values of a schema.
func checkTags(s *huma.Schema, f reflect.StructField) error {
	item := s
	if s.Type == huma.TypeArray && s.Items != nil {
		item = s.Items
	}
	isNumber := item.Type == huma.TypeInteger || item.Type == huma.TypeNumber
	var errs []error
	check := func(tags []string, applies bool, kinds string) {
		for _, tag := range tags {
			if f.Tag.Get(tag) != "" && !applies {
				errs = append(errs, fmt.Errorf("the tag %s cannot apply to %s, only to %s: remove the tag, or change the type", tag, f.Type, kinds))
			}
			if lower := strings.ToLower(tag); lower != tag && f.Tag.Get(lower) != "" {
				errs = append(errs, fmt.Errorf("the tag %s has no effect: write %s", lower, tag))
			}
		}
	}
	check(numberTags, isNumber || jsonbody.IsDecimal(jsonbody.ItemOf(f.Type)), "numbers, decimals and lists of them")
	check(textTags, item.Type == huma.TypeString, "strings and lists of them")
	check([]string{"format"}, item.Type == huma.TypeString || isNumber, "strings, numbers and lists of them")
	check([]string{"enum", "const"}, item.Ref == "", "values other than structs")
	check(listTags, s.Type == huma.TypeArray, "lists")
	check(mapTags, s.Type == huma.TypeObject, "maps")
	for _, tag := range []string{"required", "nullable"} {
		if value := f.Tag.Get(tag); value != "" && value != "true" && value != "false" {
			errs = append(errs, fmt.Errorf("the tag %s is %q: write true or false", tag, value))
		}
	}
	return errors.Join(errs...)
}

// applyTags returns a copy of a schema with the tags of a field, except nullable. A default stays a JSON value.
func applyTags(r huma.Registry, base *huma.Schema, f reflect.StructField) *huma.Schema {
	s := *base // a type that describes itself may return the same schema each time
	if s.Items != nil {
		s.Items = new(*s.Items)
	}
	f.Type = reflect.TypeFor[any]()
	f.Tag = `nullable:"" ` + f.Tag // hides the tag, which huma refuses for a struct
	return huma.SchemaFromField(fixedSchema{r, &s}, f, "")
}

// inJSON returns a field without the tags that give a time its format as a parameter.
func inJSON(f reflect.StructField) reflect.StructField {
	f.Tag = `header:"" timeFormat:"" ` + f.Tag
	return f
}

// fixedSchema is a registry that gives every type one schema.
type fixedSchema struct {
	huma.Registry
	schema *huma.Schema
}

func (f fixedSchema) Schema(reflect.Type, bool, string) *huma.Schema { return f.schema }

// describesItself reports whether a type has one of huma's methods Schema and TransformSchema.
func describesItself(t reflect.Type) bool {
	return jsonbody.Has[huma.SchemaProvider](t) || jsonbody.Has[huma.SchemaTransformer](t)
}

// isTransformedStruct reports whether a type's method TransformSchema gets the schema of its members.
func isTransformedStruct(t reflect.Type) bool {
	hasMembers := t.Kind() == reflect.Struct && !jsonbody.ReadsText(t)
	return hasMembers && jsonbody.Has[huma.SchemaTransformer](t) && !jsonbody.Has[huma.SchemaProvider](t)
}
