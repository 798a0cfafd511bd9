package plain

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/fields"
)

// Validate returns an error if t is not a plain type, because its values would lose data or change their meaning on another node.
// The error names the offending field, as a path that begins with the given one.
//
// These types are plain:
//
//   - booleans, numbers, strings and time.Time
//   - types with the methods MarshalText and UnmarshalText
//   - pointers to protobuf messages
//   - pointers, slices and arrays of plain types
//   - maps of plain types whose keys are strings, integers, or types with those two methods
//   - structs whose fields are all exported and plain
func Validate(path string, t reflect.Type) error {
	return serializableTypeChecker{allowText: true}.check(path, t)
}

// EncodesAsText reports whether values of t are sent to other modules as the result of their MarshalText method. The method is not
// used for a type that can be sent without it, such as an integer with named values. Such a type is sent as its underlying value.
func EncodesAsText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(textMarshaler) && reflect.PointerTo(t).Implements(textUnmarshaler) && serializableTypeChecker{}.check("", t) != nil
}

// IsProtobuf reports whether t is the struct of a protobuf message, and is sent to other modules in protobuf's own encodings. A message
// to which a program has added MarshalText and UnmarshalText is sent as that text instead.
func IsProtobuf(t reflect.Type) bool {
	_, isMessage := reflect.PointerTo(t).MethodByName("ProtoReflect")
	return isMessage && !EncodesAsText(t)
}

var (
	textMarshaler   = reflect.TypeFor[encoding.TextMarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// serializableTypeChecker checks recursively that values of a type can be sent to another node without loss. [Validate] has the rules.
type serializableTypeChecker struct {
	// allowText permits types with a MarshalText method, protobuf messages, and map keys that are not strings. The oldest releases
	// support none of these. With allowText false, the checker therefore finds the types whose encoding must never change.
	allowText bool
	// ancestors holds the types that enclose the current one, in order to detect recursive types.
	ancestors []reflect.Type
}

func (c serializableTypeChecker) check(path string, t reflect.Type) error {
	switch behindPointer := len(c.ancestors) > 0 && c.ancestors[len(c.ancestors)-1].Kind() == reflect.Pointer; {
	case c.allowText && EncodesAsText(t):
		return checkTextMarshaler(path, t, behindPointer)
	case c.allowText && IsProtobuf(t):
		return checkProtobuf(path, t, behindPointer)
	case slices.Contains(c.ancestors, t):
		return fmt.Errorf("%s: %s contains itself", path, t)
	}
	c.ancestors = append(slices.Clip(c.ancestors), t)
	switch t.Kind() {
	case reflect.Bool, reflect.String, reflect.Float32, reflect.Float64:
		return nil
	case reflect.Slice, reflect.Array, reflect.Pointer:
		return c.check(path, t.Elem())
	case reflect.Map:
		return errors.Join(c.checkMapKey(path, t.Key()), c.check(path, t.Elem()))
	case reflect.Struct:
		if t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[contract.Principal]() { // its unexported signature is not sent as data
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

func (c serializableTypeChecker) checkMapKey(path string, key reflect.Type) error {
	switch {
	case key.Kind() == reflect.String, c.allowText && isInteger(key):
		return nil
	case c.allowText && key.Implements(textMarshaler) && reflect.PointerTo(key).Implements(textUnmarshaler):
		return checkTextMarshaler(path, key, false)
	default:
		return fmt.Errorf("%s: a map's keys must be strings or integers, or have MarshalText and UnmarshalText, and %s is none of these", path, key)
	}
}

// checkTextMarshaler returns an error if encoding t with its MarshalText method would go wrong. Either the method would not be called,
// or it would omit some fields of t.
func checkTextMarshaler(path string, t reflect.Type, behindPointer bool) error {
	if !behindPointer && !t.Implements(textMarshaler) { // encoding/json would not call it, and an event would lose the value
		return fmt.Errorf("%s: the MarshalText of %s has a pointer receiver: use *%[2]s", path, t)
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	declared := fields.JSON.Declared(t)
	for _, f := range declared {
		marshals := f.Type.Implements(textMarshaler) || reflect.PointerTo(f.Type).Implements(textMarshaler)
		isWholeValue := len(declared) == 1 && f.Type.Kind() != reflect.Pointer
		if f.Anonymous && marshals && !isWholeValue {
			return embeddedTextMarshalerError(path+"."+f.Name, f.Type)
		}
	}
	return nil
}

// checkProtobuf returns an error if a protobuf message would be copied, or if t is only a struct around an embedded message.
func checkProtobuf(path string, t reflect.Type, behindPointer bool) error {
	if t.Kind() == reflect.Struct {
		for _, f := range fields.JSON.Declared(t) {
			if f.Anonymous {
				return fmt.Errorf("%s.%s: a struct that embeds a protobuf message would lose its other fields: give the field a name", path, f.Name)
			}
		}
	}
	if !behindPointer {
		return fmt.Errorf("%s: a protobuf message must not be copied: use *%s", path, t)
	}
	return nil
}

func embeddedTextMarshalerError(path string, t reflect.Type) error {
	return fmt.Errorf("%s: the MarshalText of an embedded %s does not encode the struct around it: give the field a name", path, t)
}

// checkFields checks the fields that t itself declares. Fields that hide each other through an embedded struct pass, because released
// programs have them. shape.Losses reports those.
func (c serializableTypeChecker) checkFields(path string, t reflect.Type) error {
	var errs []error
	names := make(map[string]bool)
	for _, f := range fields.JSON.Declared(t) {
		errs = append(errs, c.checkField(path+f.Path, f, names))
		names[f.DeclaredName()] = true
	}
	return errors.Join(errs...)
}

// checkField checks one field of a struct. names holds those of the fields before it.
func (c serializableTypeChecker) checkField(path string, f fields.Field, names map[string]bool) error {
	_, hasCBORTag := f.Tag.Lookup("cbor")
	switch {
	case !f.IsExported() && f.IsGroup():
		return fmt.Errorf("%s: unexported fields are not sent to other modules: begin the name of the embedded type with a capital letter", path)
	case !f.IsExported():
		return fmt.Errorf("%s: unexported fields are not sent to other modules: export the field, or give %s the methods MarshalText and UnmarshalText", path, f.Owner)
	case f.Tag.Get("json") == "-":
		return fmt.Errorf("%s: a field hidden from JSON is not sent to other modules", path)
	case f.HasEmbedOption():
		return fmt.Errorf("%s: calls do not know the json option embed: embed the struct as Go does, or remove the option", path)
	case hasCBORTag:
		return fmt.Errorf("%s: cbor tags are not allowed: name the field with a json tag", path)
	case names[f.DeclaredName()]:
		return fmt.Errorf("%s: another field is called %q", path, f.DeclaredName())
	case c.allowText && embedsText(f):
		return embeddedTextMarshalerError(path, f.Type)
	default:
		return c.check(path, f.Type)
	}
}

// embedsText reports whether f embeds a type that is sent as text, or a pointer to one.
func embedsText(f fields.Field) bool {
	if !f.Anonymous {
		return false
	}
	if f.Type.Kind() == reflect.Pointer {
		return EncodesAsText(f.Type.Elem())
	}
	return EncodesAsText(f.Type)
}
