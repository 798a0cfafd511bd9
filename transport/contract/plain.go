package contract

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// ValidatePlain refuses a type whose values would be lost or mean something else on another node. The error names the place,
// starting with at.
//
// Plain are booleans, numbers, strings, times and types with MarshalText and UnmarshalText, and pointers, slices, arrays, maps
// and structs of plain types. A map's keys are strings or integers, or have these two methods. A struct's fields are exported.
func ValidatePlain(path string, t reflect.Type) error {
	return typeChecker{allowText: true}.check(path, t)
}

// EncodesAsText reports whether values of a type go to another module as the result of their MarshalText. A type that is plain
// without that method, such as an integer with names, goes as what it is made of.
func EncodesAsText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(textMarshaler) && reflect.PointerTo(t).Implements(textUnmarshaler) && typeChecker{}.check("", t) != nil
}

var (
	textMarshaler   = reflect.TypeFor[encoding.TextMarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// typeChecker goes through a type and its parts.
type typeChecker struct {
	// allowText accepts types that cross as text, and keys that are not strings. Without it, the walk accepts what every release has
	// accepted: such types must keep their bytes.
	allowText bool
	// ancestors holds the types on the way here, to refuse cycles.
	ancestors []reflect.Type
}

func (c typeChecker) check(path string, t reflect.Type) error {
	if c.allowText && EncodesAsText(t) {
		return checkText(path, t, len(c.ancestors) > 0 && c.ancestors[len(c.ancestors)-1].Kind() == reflect.Pointer)
	}
	if slices.Contains(c.ancestors, t) {
		return fmt.Errorf("%s: %s contains itself", path, t)
	}
	c.ancestors = append(slices.Clip(c.ancestors), t)
	switch t.Kind() {
	case reflect.Bool, reflect.String, reflect.Float32, reflect.Float64:
		return nil
	case reflect.Slice, reflect.Array, reflect.Pointer:
		return c.check(path, t.Elem())
	case reflect.Map:
		return errors.Join(c.checkKey(path, t.Key()), c.check(path, t.Elem()))
	case reflect.Struct:
		if t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[Principal]() { // whose word is for calls in its name alone
			return nil
		}
		return c.checkFields(path, t)
	case reflect.Interface:
		return fmt.Errorf("%s: %s is not a plain value, because another node cannot know its type: use a struct, "+
			"with a pointer field for each alternative, or json.RawMessage for arbitrary JSON", path, t)
	default:
		if isInteger(t) {
			return nil
		}
		return fmt.Errorf("%s: %s is not a plain value", path, t)
	}
}

func isInteger(t reflect.Type) bool { return reflect.Int <= t.Kind() && t.Kind() <= reflect.Uint64 }

func (c typeChecker) checkKey(path string, key reflect.Type) error {
	switch {
	case key.Kind() == reflect.String, c.allowText && isInteger(key):
		return nil
	case c.allowText && key.Implements(textMarshaler) && reflect.PointerTo(key).Implements(textUnmarshaler):
		return checkText(path, key, false)
	default:
		return fmt.Errorf("%s: a map's keys must be strings or integers, or have MarshalText and UnmarshalText, and %s is none of these", path, key)
	}
}

// checkText refuses a type whose MarshalText would not be called, or would leave out fields.
func checkText(path string, t reflect.Type, behindPointer bool) error {
	if !behindPointer && !t.Implements(textMarshaler) { // encoding/json would write an event without the value
		return fmt.Errorf("%s: the MarshalText of %s has a pointer receiver: use *%[2]s", path, t)
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		marshals := f.Type.Implements(textMarshaler) || reflect.PointerTo(f.Type).Implements(textMarshaler)
		if f.Anonymous && marshals && (t.NumField() > 1 || f.Type.Kind() == reflect.Pointer) {
			return embeddedTextError(path+"."+f.Name, f.Type)
		}
	}
	return nil
}

func embeddedTextError(path string, t reflect.Type) error {
	return fmt.Errorf("%s: the MarshalText of an embedded %s does not encode the struct around it: give the field a name", path, t)
}

func (c typeChecker) checkFields(path string, t reflect.Type) error {
	var errs []error
	names := make(map[string]bool, t.NumField())
	for f := range t.Fields() {
		fieldPath := path + "." + f.Name
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		name = cmp.Or(name, f.Name)
		_, cborTag := f.Tag.Lookup("cbor")
		switch {
		case !f.IsExported():
			errs = append(errs, fmt.Errorf("%s: unexported fields are not sent to other modules: export the field, or give %s the methods MarshalText and UnmarshalText", fieldPath, t))
		case f.Tag.Get("json") == "-":
			errs = append(errs, fmt.Errorf("%s: a field hidden from JSON is not sent to other modules", fieldPath))
		case cborTag:
			errs = append(errs, fmt.Errorf("%s: cbor tags are not allowed: name the field with a json tag", fieldPath))
		case names[name]:
			errs = append(errs, fmt.Errorf("%s: another field is called %q", fieldPath, name))
		case c.allowText && f.Anonymous && (EncodesAsText(f.Type) || f.Type.Kind() == reflect.Pointer && EncodesAsText(f.Type.Elem())):
			errs = append(errs, embeddedTextError(fieldPath, f.Type))
		default:
			errs = append(errs, c.check(fieldPath, f.Type))
		}
		names[name] = true
	}
	return errors.Join(errs...)
}
