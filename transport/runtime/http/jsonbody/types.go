package jsonbody

import (
	"bytes"
	"encoding"
	"reflect"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/fields"
)

// Deref returns the type that t points to, through any number of pointers.
func Deref(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// Has reports whether a pointer to t has the methods of an interface.
func Has[Interface any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[Interface]())
}

// EncodesItself reports whether a type has a method that writes its JSON or its text.
func EncodesItself(t reflect.Type) bool { return fields.MarshalsJSON(t) || fields.MarshalsText(t) }

// ReadsJSON reports whether a pointer to t has a method that reads its JSON.
func ReadsJSON(t reflect.Type) bool { return fields.UnmarshalsJSON(reflect.PointerTo(t)) }

// ReadsText reports whether a pointer to t has the method UnmarshalText.
func ReadsText(t reflect.Type) bool { return Has[encoding.TextUnmarshaler](t) }

// IsNumber reports whether t is an integer or a float.
func IsNumber(t reflect.Type) bool { return reflect.Int <= t.Kind() && t.Kind() <= reflect.Float64 }

// IsScalar reports whether t is a bool, a number or a string.
func IsScalar(t reflect.Type) bool {
	return t.Kind() == reflect.Bool || t.Kind() == reflect.String || IsNumber(t)
}

// IsBytes reports whether encoding/json writes a type as base64.
func IsBytes(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !EncodesItself(reflect.PointerTo(t.Elem()))
}

// IsQuoted reports whether the option "string" of a field's json tag takes effect.
func IsQuoted(f reflect.StructField) bool {
	t := f.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return HasOption(f, "string") && IsScalar(t) && !EncodesItself(reflect.PointerTo(t))
}

// ItemOf returns the type of a list's items, or else t. Both are without their pointers. A field's tags for single values, such as
// maxLength, concern this type.
func ItemOf(t reflect.Type) reflect.Type {
	t = Deref(t)
	isList := t.Kind() == reflect.Slice || t.Kind() == reflect.Array
	if isList && !ReadsText(t) && !IsBytes(t) {
		return Deref(t.Elem())
	}
	return t
}

// IsDate reports whether a field holds times of which JSON has only the date.
func IsDate(f reflect.StructField) bool {
	return f.Tag.Get("format") == "date" && ItemOf(f.Type) == reflect.TypeFor[time.Time]()
}

// IsDecimal reports whether a type's text is a decimal number. It asks the type's own methods to read an exponent, because each
// library for decimals has its own type.
func IsDecimal(t reflect.Type) (isDecimal bool) {
	defer func() { _ = recover() }() // the methods need not expect a zero value
	value, ok := reflect.New(t).Interface().(interface {
		encoding.TextMarshaler
		encoding.TextUnmarshaler
	})
	if !ok || value.UnmarshalText([]byte("5e-1")) != nil {
		return false
	}
	text, err := value.MarshalText()
	return err == nil && (bytes.HasPrefix(text, []byte("0.5")) || string(text) == "1/2")
}

// OptionalValue returns the T of a contract.Optional[T]. For other types it returns t and false.
func OptionalValue(t reflect.Type) (_ reflect.Type, isOptional bool) {
	if t.PkgPath() != reflect.TypeFor[contract.Once]().PkgPath() || !strings.HasPrefix(t.Name(), "Optional[") {
		return t, false
	}
	value, _ := t.FieldByName("Value")
	return value.Type, true
}
