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

// Plain refuses a type whose values would be lost or mean something else on another node. The error names the place,
// starting with at.
//
// Plain are booleans, numbers, strings, times and types with MarshalText and UnmarshalText, and pointers, slices, arrays, maps
// and structs of plain types. A map's keys are strings or integers, or have these two methods. A struct's fields are exported.
func Plain(at string, t reflect.Type) error { return walk{text: true}.check(at, t) }

// CrossesAsText reports whether values of a type go to another module as the result of their MarshalText. A type that is plain
// without that method, such as an integer with names, goes as what it is made of.
func CrossesAsText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(textMarshaler) && reflect.PointerTo(t).Implements(textUnmarshaler) && walk{}.check("", t) != nil
}

var (
	textMarshaler   = reflect.TypeFor[encoding.TextMarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// walk goes through a type and its parts.
type walk struct {
	// text accepts types that cross as text, and keys that are not strings. Without it, the walk accepts what every release has
	// accepted: such types must keep their bytes.
	text bool
	// above holds the types on the way here, to refuse cycles.
	above []reflect.Type
}

func (w walk) check(at string, t reflect.Type) error {
	if w.text && CrossesAsText(t) {
		return checkText(at, t, len(w.above) > 0 && w.above[len(w.above)-1].Kind() == reflect.Pointer)
	}
	if slices.Contains(w.above, t) {
		return fmt.Errorf("%s: %s contains itself", at, t)
	}
	w.above = append(slices.Clip(w.above), t)
	switch t.Kind() {
	case reflect.Bool, reflect.String, reflect.Float32, reflect.Float64:
		return nil
	case reflect.Slice, reflect.Array, reflect.Pointer:
		return w.check(at, t.Elem())
	case reflect.Map:
		return errors.Join(w.checkKey(at, t.Key()), w.check(at, t.Elem()))
	case reflect.Struct:
		if t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[Principal]() { // whose word is for calls in its name alone
			return nil
		}
		return w.checkFields(at, t)
	case reflect.Interface:
		return fmt.Errorf("%s: %s is not a plain value, because another node cannot know its type: use a struct, "+
			"with a pointer field for each alternative, or json.RawMessage for arbitrary JSON", at, t)
	default:
		if isInteger(t) {
			return nil
		}
		return fmt.Errorf("%s: %s is not a plain value", at, t)
	}
}

func isInteger(t reflect.Type) bool { return reflect.Int <= t.Kind() && t.Kind() <= reflect.Uint64 }

func (w walk) checkKey(at string, key reflect.Type) error {
	switch {
	case key.Kind() == reflect.String, w.text && isInteger(key):
		return nil
	case w.text && key.Implements(textMarshaler) && reflect.PointerTo(key).Implements(textUnmarshaler):
		return checkText(at, key, false)
	default:
		return fmt.Errorf("%s: a map's keys must be strings or integers, or have MarshalText and UnmarshalText, and %s is none of these", at, key)
	}
}

// checkText refuses a type whose MarshalText would not be called, or would leave out fields.
func checkText(at string, t reflect.Type, behindPointer bool) error {
	if !behindPointer && !t.Implements(textMarshaler) { // encoding/json would write an event without the value
		return fmt.Errorf("%s: the MarshalText of %s has a pointer receiver: use *%[2]s", at, t)
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		marshals := f.Type.Implements(textMarshaler) || reflect.PointerTo(f.Type).Implements(textMarshaler)
		if f.Anonymous && marshals && (t.NumField() > 1 || f.Type.Kind() == reflect.Pointer) {
			return embedded(at+"."+f.Name, f.Type)
		}
	}
	return nil
}

func embedded(at string, t reflect.Type) error {
	return fmt.Errorf("%s: the MarshalText of an embedded %s does not keep the struct around it: give the field a name", at, t)
}

func (w walk) checkFields(at string, t reflect.Type) error {
	var errs []error
	names := make(map[string]bool, t.NumField())
	for f := range t.Fields() {
		where := at + "." + f.Name
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		name = cmp.Or(name, f.Name)
		_, cborTag := f.Tag.Lookup("cbor")
		switch {
		case !f.IsExported():
			errs = append(errs, fmt.Errorf("%s: unexported fields do not cross: export the field, or give %s the methods MarshalText and UnmarshalText", where, t))
		case f.Tag.Get("json") == "-":
			errs = append(errs, fmt.Errorf("%s: a field hidden from JSON does not cross", where))
		case cborTag:
			errs = append(errs, fmt.Errorf("%s: a field has one name, that of its json tag", where))
		case names[name]:
			errs = append(errs, fmt.Errorf("%s: another field is called %q", where, name))
		case w.text && f.Anonymous && (CrossesAsText(f.Type) || f.Type.Kind() == reflect.Pointer && CrossesAsText(f.Type.Elem())):
			errs = append(errs, embedded(where, f.Type))
		default:
			errs = append(errs, w.check(where, f.Type))
		}
		names[name] = true
	}
	return errors.Join(errs...)
}
