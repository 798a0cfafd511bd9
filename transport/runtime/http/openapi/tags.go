package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/http/jsonbody"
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

// declaresRules reports whether a member's tags restrict its value or its presence.
func declaresRules(m jsonbody.Member) bool {
	return hasRules(m.Field) || firstTag(m.Field, []string{"required", "nullable", "default", "dependentRequired"}) != ""
}

// findRules names a member with such tags, or a type with a schema of its own, at any depth of a type. It returns "" if there is none.
func findRules(t reflect.Type, seen map[reflect.Type]bool) string {
	if seen[t] {
		return ""
	}
	seen[t] = true
	switch kind := t.Kind(); {
	case describesItself(t):
		return "the schema of " + t.String()
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		return findRules(t.Elem(), seen)
	case kind == reflect.Struct:
		for _, m := range jsonbody.Members(t) {
			if declaresRules(m) {
				return fmt.Sprintf("the tags of field %s of %s", m.Field.Name, m.Owner)
			}
			if found := findRules(m.Field.Type, seen); found != "" {
				return found
			}
		}
	}
	return ""
}

// ParamLocation returns the name of the tag that makes a field a parameter, or "" for other fields.
func ParamLocation(f reflect.StructField) string {
	for _, in := range []string{"path", "query", "header", "form", "cookie"} {
		if f.Tag.Get(in) != "" {
			return in
		}
	}
	return ""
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
	huma.SchemaFromField(fixedSchema{r, &s}, f, "")
	keepDigits(&s, f)
	return &s
}

// keepDigits restores the numbers in a field's tags that huma has rounded to a float64. A bound goes into the schema's extensions, which
// replace its keyword in the document.
func keepDigits(s *huma.Schema, f reflect.StructField) {
	item := s
	if s.Type == huma.TypeArray && s.Items != nil {
		item = s.Items
	}
	for _, tag := range numberTags {
		if text := f.Tag.Get(tag); isRounded(text) {
			extensions := map[string]any{tag: json.Number(text)}
			maps.Insert(extensions, maps.All(item.Extensions))
			item.Extensions = extensions
		}
	}
	restore := func(value *any, text string) {
		if _, isNumber := (*value).(float64); isNumber && isRounded(text) {
			*value = json.Number(text)
		}
	}
	restore(&s.Default, f.Tag.Get("default"))
	restore(&item.Const, f.Tag.Get("const"))
	if enum := f.Tag.Get("enum"); enum != "" {
		for i, text := range strings.Split(enum, ",") {
			restore(&item.Enum[i], text)
		}
	}
}

// isRounded reports whether a text is a JSON number with digits that a float64 loses.
func isRounded(text string) bool {
	approximate, err := strconv.ParseFloat(text, 64)
	if err != nil || !json.Valid([]byte(text)) {
		return false
	}
	exact, _ := new(big.Rat).SetString(text)
	kept, _ := new(big.Rat).SetString(strconv.FormatFloat(approximate, 'g', -1, 64))
	return exact.Cmp(kept) != 0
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
