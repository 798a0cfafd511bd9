package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/jsonbody"
)

// RequestSchemas is the huma.Registry that describes what a request may send. Package decode enforces these schemas. As huma's
// registries do, the methods panic for a declaration that cannot work.
type RequestSchemas struct{ registry }

// Schema returns the schema of a type in a JSON body, or nil if JSON has no such values.
func (d *RequestSchemas) Schema(t reflect.Type, allowRef bool, hint string) *huma.Schema {
	return d.follow(d.describe(d.unalias(t), hint), allowRef)
}

func (d *RequestSchemas) describe(declared reflect.Type, hint string) *huma.Schema {
	t := jsonbody.Deref(declared)
	if _, isOptional := jsonbody.OptionalValue(t); isOptional {
		panic(fmt.Errorf("%s must be a field of a struct: use a pointer in its place", declared))
	}
	switch {
	case isTransformedStruct(t):
		return d.structRef(d, t, hint)
	case describesItself(t), t == reflect.TypeFor[time.Time](), t == reflect.TypeFor[url.URL]():
		return huma.SchemaFromType(d, declared)
	case t == reflect.TypeFor[json.Number]():
		return &huma.Schema{Type: huma.TypeNumber, Nullable: declared != t}
	case jsonbody.ReadsJSON(t):
		return d.unmarshaler(declared, hint)
	case jsonbody.ReadsText(t):
		return huma.SchemaFromType(d, declared)
	}
	return d.byKind(declared, hint)
}

// byKind describes a type as if it had no methods.
func (d *RequestSchemas) byKind(declared reflect.Type, hint string) *huma.Schema {
	switch t := jsonbody.Deref(declared); t.Kind() {
	case reflect.Struct:
		return d.structRef(d, t, hint)
	case reflect.Array: // huma would take an array of bytes for base64
		return &huma.Schema{Type: huma.TypeArray, Items: d.Schema(t.Elem(), true, t.Name()+"Item"), MinItems: new(t.Len()), MaxItems: new(t.Len())}
	}
	return huma.SchemaFromType(d, declared)
}

// unmarshaler describes a type with UnmarshalJSON. That method may read anything, so the value is left to it. The exceptions are a type
// that is its own text, and a struct that is read from an object with its members.
func (d *RequestSchemas) unmarshaler(declared reflect.Type, hint string) *huma.Schema {
	t := jsonbody.Deref(declared)
	if jsonbody.ReadsText(t) {
		zero, _ := marshalZero(t)
		if _, isText := zero.(string); isText || !fields.MarshalsJSON(reflect.PointerTo(t)) {
			return huma.SchemaFromType(d, declared)
		}
		return new(huma.Schema)
	}
	if t.Kind() == reflect.Struct && readsMembers(t) {
		return d.structRef(d, t, hint)
	}
	if rules := findRules(t, make(map[reflect.Type]bool)); rules != "" {
		panic(fmt.Errorf("%s cannot apply, because %s decodes itself: give that type huma's method Schema", rules, t))
	}
	return new(huma.Schema)
}

// readsMembers reports whether a struct that decodes itself declares the members of an object. Names alone do not show that, because
// calls between modules use them too, so its method must also take an object.
func readsMembers(t reflect.Type) bool {
	members := jsonbody.Members(t)
	isNamed := func(m jsonbody.Member) bool { return m.Field.Tag.Get("json") != "" }
	return slices.ContainsFunc(members, declaresRules) || (slices.ContainsFunc(members, isNamed) && readsLiteral(t, "{}"))
}

func (d *RequestSchemas) addMembers(s *huma.Schema, t reflect.Type) {
	members := jsonbody.Members(t)
	for f := range fields.JSON.All(t) {
		if err := checkReachable(f, members); err != nil {
			panic(fmt.Errorf("field %s of %s: %w", f.Name, f.Owner, err))
		}
	}
	for _, m := range members {
		s.Properties[m.Name] = d.member(m)
		if isRequired(m.Field) {
			s.Required = append(s.Required, m.Name)
		}
	}
}

// checkReachable refuses a field that no member of its struct fills, or that is embedded in a way that a call to a module does not know.
func checkReachable(f fields.Field, members []jsonbody.Member) error {
	hasName := func(m jsonbody.Member) bool { return m.Name == f.EncodedName }
	switch {
	case f.IsHidden() && ParamLocation(f.StructField) == "" && !slices.ContainsFunc(members, hasName):
		return fmt.Errorf("nothing fills the field, because another one is also called %q: give each field its own name", f.EncodedName)
	case f.HasEmbedOption():
		return errors.New("a route does not know the json option embed: embed the struct as Go does, or remove the option")
	case !f.IsExported() && (f.IsEncoded() || (f.IsEmbedded() && len(jsonbody.Members(jsonbody.Deref(f.Type))) > 0)):
		return errors.New("nothing fills an embedded struct whose type is not exported: begin the type's name with a capital letter")
	}
	return nil
}

func isRequired(f reflect.StructField) bool {
	switch declared := f.Tag.Get("required"); {
	case f.Tag.Get("hidden") == "true":
		return false
	case declared != "":
		return declared == "true"
	}
	return !jsonbody.HasOption(f, "omitempty") && !jsonbody.HasOption(f, "omitzero")
}

// member returns the schema of a struct's member, and names the field if it cannot work.
func (d *RequestSchemas) member(m jsonbody.Member) *huma.Schema {
	defer func() {
		if cause := recover(); cause != nil {
			panic(fmt.Errorf("field %s of %s: %v", m.Field.Name, m.Owner, cause))
		}
	}()
	return d.Field(m.Field, hintFor(m))
}

// Field returns the schema of a field in a JSON body, or of the Body itself. hint names an anonymous struct.
func (d *RequestSchemas) Field(f reflect.StructField, hint string) *huma.Schema {
	value, isOptional := jsonbody.OptionalValue(f.Type)
	if isOptional && (!jsonbody.HasOption(f, "omitzero") || f.Tag.Get("default") != "") {
		panic(errors.New("a contract.Optional needs the json option omitzero, and cannot have a default"))
	}
	if f.Tag.Get("timeFormat") != "" && ParamLocation(f) == "" {
		panic(errors.New(`the tag timeFormat applies only to parameters: for a date, write format:"date"`))
	}
	f = inJSON(f)
	f.Type = value
	base := d.Schema(f.Type, true, hint)
	if base == nil {
		panic(fmt.Errorf(`JSON has no %s: change the type, or add the tag json:"-"`, f.Type))
	}
	s := d.narrow(d.typeByTags(base, f), f)
	if base.Type == "" && !hasRules(f) && s.Default == nil { // an example restricts nothing
		s.Type = ""
		s.Nullable = false
	}
	if jsonbody.IsQuoted(f) && !jsonbody.ReadsJSON(jsonbody.Deref(f.Type)) && !jsonbody.ReadsText(jsonbody.Deref(f.Type)) {
		quote(s)
	}
	isPointer := f.Type.Kind() == reflect.Pointer
	switch declared := f.Tag.Get("nullable"); {
	case declared == "true", declared == "" && isOptional && isPointer:
		return orNull(s)
	case declared == "false", isPointer && jsonbody.HasOption(f, "omitempty"):
		s.Nullable = false
	}
	return s
}

// Param returns the schema of a parameter or a field of a form. Its value is text, so UnmarshalJSON plays no part.
func (d *RequestSchemas) Param(f reflect.StructField) *huma.Schema {
	t := jsonbody.Deref(f.Type)
	base := huma.SchemaFromType(d, t)
	if base.Type == huma.TypeArray && !describesItself(t) {
		base.Items = huma.SchemaFromType(d, jsonbody.ItemOf(t))
	}
	return d.narrow(base, f)
}

// narrow applies the tags of a field to the schema of its type.
func (d *RequestSchemas) narrow(base *huma.Schema, f reflect.StructField) *huma.Schema {
	if err := checkTags(base, f); err != nil {
		panic(err)
	}
	return applyTags(d, base, f)
}

// typeByTags gives a JSON type to a value that is left to UnmarshalJSON, if the field's tags need one. Otherwise a client could get
// around minimum by sending a string. Other schemas are returned as they are.
func (d *RequestSchemas) typeByTags(base *huma.Schema, f reflect.StructField) *huma.Schema {
	t := jsonbody.Deref(f.Type)
	if base.Type == huma.TypeArray && base.Items != nil && jsonbody.ItemOf(t) != t {
		list := *base
		f.Type = t.Elem()
		list.Items = d.typeByTags(base.Items, f)
		return &list
	}
	if base.Type != "" || base.Ref != "" || !jsonbody.ReadsJSON(t) || describesItself(t) || t == reflect.TypeFor[json.RawMessage]() {
		return base
	}
	sample, _, _ := strings.Cut(firstTag(f, valueTags), ",")
	hasTextFormat := !slices.Contains([]string{"", "int32", "int64", "float", "double"}, f.Tag.Get("format"))
	isText := firstTag(f, textTags) != "" || hasTextFormat || (sample != "" && !readsLiteral(t, sample))
	isContainer := t.Kind() != reflect.Struct && !jsonbody.IsScalar(t)
	switch isPointer := f.Type != t; {
	case !hasRules(f) && sample == "":
	case isContainer, jsonbody.IsScalar(t) && !isText:
		return d.byKind(f.Type, "")
	case firstTag(f, numberTags) != "":
		return &huma.Schema{Type: huma.TypeNumber, Nullable: isPointer}
	case isText:
		return &huma.Schema{Type: huma.TypeString, Nullable: isPointer}
	}
	return base
}

// readsLiteral reports whether a type that decodes itself takes a text as JSON. A tag's value that it does not take is meant as a string.
func readsLiteral(t reflect.Type, value string) bool {
	defer func() { _ = recover() }() // the method need not expect that text
	return json.Unmarshal([]byte(value), reflect.New(t).Interface()) == nil
}

// File returns the schema of a form's field with one file or a list of them.
func (d *RequestSchemas) File(f reflect.StructField) *huma.Schema {
	s := &huma.Schema{Type: huma.TypeString, Format: "binary", ContentEncoding: "binary"}
	for _, tag := range ruleTags {
		isCount := f.Type.Kind() == reflect.Slice && (tag == "minItems" || tag == "maxItems")
		if f.Tag.Get(tag) != "" && !isCount {
			panic(fmt.Errorf("the tag %s cannot apply to a file: remove it, and check the file in the handler", tag))
		}
	}
	if f.Type.Kind() == reflect.Slice {
		s = &huma.Schema{Type: huma.TypeArray, Items: s}
	}
	return applyTags(d, s, f)
}

// quote turns the schema of a number or a bool into that of a string with the same value. Its bounds stay, and are enforced.
func quote(s *huma.Schema) {
	if s.Type == huma.TypeString {
		panic(errors.New("the json option string would quote a string twice: remove the option"))
	}
	s.Type = huma.TypeString
	for i := range s.Enum {
		s.Enum[i] = TextOf(s.Enum[i])
	}
	for i := range s.Examples {
		s.Examples[i] = TextOf(s.Examples[i])
	}
	if s.Default != nil {
		s.Default = TextOf(s.Default)
	}
	if s.Const != nil {
		s.Const = TextOf(s.Const)
	}
}

// TextOf returns a single value of a schema, such as its default, as a client writes it.
func TextOf(value any) string {
	if number, ok := value.(float64); ok {
		return strconv.FormatFloat(number, 'f', -1, 64)
	}
	return fmt.Sprint(value)
}
