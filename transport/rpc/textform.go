package rpc

import (
	"encoding"
	"fmt"
	"reflect"

	"holon/transport/contract"
)

// textConverter makes values with a MarshalText method travel as strings. It converts a type that contains such values to and from a
// wire type, which is then encoded as CBOR. The wire type has the same structure, with a *string in place of each marshaler.
//
// The CBOR library has an option for text marshalers, but it would apply to all of them. That includes enums with an integer type,
// which nodes of earlier releases send and expect as numbers.
type textConverter struct {
	wireType reflect.Type
	// encode converts a value to the type that is sent to other nodes, and decode converts it back. The target must be a zero value.
	encode, decode convertFunc
}

// convertFunc converts the value from, and stores the result in to, which must be zero.
type convertFunc func(to, from reflect.Value) error

// newTextConverter returns a converter that replaces the values in t that have a MarshalText method with strings. It returns nil if t
// has no such value, or if t cannot be sent to other nodes at all.
func newTextConverter(t reflect.Type) *textConverter {
	if contract.ValidatePlain("", t) != nil {
		return nil
	}
	if f := converterForType(t); f.wireType != t {
		return &f
	}
	return nil
}

// converterForType returns the type in which t is sent to other nodes, with the conversions in both directions. Values with a
// MarshalText method are sent as strings, and all others unchanged.
func converterForType(t reflect.Type) textConverter {
	if contract.EncodesAsText(t) {
		return textConverter{reflect.TypeFor[*string](), encodeText, decodeText}
	}
	if !reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.BinaryMarshaler]()) { // the codec handles binary marshalers itself
		if f, differs := converterForComposite(t); differs {
			return f
		}
	}
	return textConverter{t, assignValue, assignValue}
}

// converterForComposite returns how a container or struct type is converted for sending to other nodes. differs is false if no element
// or field has a MarshalText method, so that nothing needs converting.
func converterForComposite(t reflect.Type) (_ textConverter, differs bool) {
	switch t.Kind() {
	case reflect.Pointer:
		e := converterForType(t.Elem())
		return textConverter{reflect.PointerTo(e.wireType), convertPointee(e.encode), convertPointee(e.decode)}, e.wireType != t.Elem()
	case reflect.Slice:
		e := converterForType(t.Elem())
		return textConverter{reflect.SliceOf(e.wireType), convertEachElement(e.encode), convertEachElement(e.decode)}, e.wireType != t.Elem()
	case reflect.Array:
		e := converterForType(t.Elem())
		return textConverter{reflect.ArrayOf(t.Len(), e.wireType), convertEachElement(e.encode), convertEachElement(e.decode)}, e.wireType != t.Elem()
	case reflect.Map:
		k, e := converterForMapKey(t.Key()), converterForType(t.Elem())
		return textConverter{reflect.MapOf(k.wireType, e.wireType), convertEachMapEntry(k.encode, e.encode), convertEachMapEntry(k.decode, e.decode)},
			k.wireType != t.Key() || e.wireType != t.Elem()
	case reflect.Struct:
		return converterForStruct(t)
	default:
		return textConverter{}, false
	}
}

// converterForMapKey returns how a map key is converted for sending. Strings and integers stay as they are, and other keys become
// their text.
func converterForMapKey(t reflect.Type) textConverter {
	if zero := reflect.Zero(t); t.Kind() == reflect.String || zero.CanInt() || zero.CanUint() {
		return textConverter{t, assignValue, assignValue}
	}
	return textConverter{reflect.TypeFor[string](), marshalText, unmarshalText}
}

func converterForStruct(t reflect.Type) (_ textConverter, differs bool) {
	var fields []reflect.StructField
	var forms []textConverter
	for i := range t.NumField() {
		field := t.Field(i)
		if !field.IsExported() { // only contract.Principal may have such fields
			continue
		}
		f := converterForType(field.Type)
		differs = differs || f.wireType != field.Type
		if field.Anonymous {
			f, field.Anonymous = converterForEmbedded(field, f)
		}
		field.Type = f.wireType
		fields, forms = append(fields, field), append(forms, f)
	}
	return textConverter{
		wireType: reflect.StructOf(fields),
		encode: func(to, from reflect.Value) (err error) {
			for i := 0; i < len(forms) && err == nil; i++ {
				err = forms[i].encode(to.Field(i), from.Field(fields[i].Index[0]))
			}
			return err
		},
		decode: func(to, from reflect.Value) (err error) {
			for i := 0; i < len(forms) && err == nil; i++ {
				err = forms[i].decode(to.Field(fields[i].Index[0]), from.Field(i))
			}
			return err
		},
	}, differs
}

// converterForEmbedded returns how an embedded field is converted for sending, and whether the field stays embedded. It stays embedded
// only if the encoding promotes its fields into the outer struct. It then always gets a new type, because reflect.StructOf cannot
// embed a type that has methods.
func converterForEmbedded(field reflect.StructField, named textConverter) (_ textConverter, embedded bool) {
	if tag := field.Tag.Get("json"); tag != "" && tag[0] != ',' {
		return named, false
	}
	switch t := field.Type; {
	case t.Kind() == reflect.Struct:
		f, _ := converterForStruct(t)
		return f, true
	case t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct:
		f, _ := converterForStruct(t.Elem())
		return textConverter{reflect.PointerTo(f.wireType), convertPointee(f.encode), convertPointee(f.decode)}, true
	default:
		return named, false
	}
}

func assignValue(to, from reflect.Value) error {
	to.Set(from)
	return nil
}

func convertPointee(convert convertFunc) convertFunc {
	return func(to, from reflect.Value) error {
		if from.IsNil() {
			return nil
		}
		to.Set(reflect.New(to.Type().Elem()))
		return convert(to.Elem(), from.Elem())
	}
}

func convertEachElement(convert convertFunc) convertFunc {
	return func(to, from reflect.Value) (err error) {
		if from.Kind() == reflect.Slice && !from.IsNil() {
			to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
		}
		for i := 0; i < from.Len() && err == nil; i++ {
			err = convert(to.Index(i), from.Index(i))
		}
		return err
	}
}

func convertEachMapEntry(convertKey, convert convertFunc) convertFunc {
	return func(to, from reflect.Value) error {
		if from.IsNil() {
			return nil
		}
		to.Set(reflect.MakeMapWithSize(to.Type(), from.Len()))
		for k, v := range from.Seq2() {
			key, value := reflect.New(to.Type().Key()).Elem(), reflect.New(to.Type().Elem()).Elem()
			if err := convertKey(key, k); err != nil {
				return err
			}
			if err := convert(value, v); err != nil {
				return err
			}
			to.SetMapIndex(key, value)
		}
		return nil
	}
}

func encodeText(to, from reflect.Value) error {
	to.Set(reflect.ValueOf(new(string)))
	return marshalText(to.Elem(), from)
}

// decodeText fills a value from the string that was received for it. It leaves the value zero if no string was sent, for example by a
// node whose release does not have the field.
func decodeText(to, from reflect.Value) error {
	if from.IsNil() {
		return nil
	}
	return unmarshalText(to, from.Elem())
}

func marshalText(to, from reflect.Value) error {
	return callMarshaler("MarshalText", from.Type(), func() error {
		if from.CanAddr() {
			from = from.Addr()
		}
		text, err := from.Interface().(encoding.TextMarshaler).MarshalText()
		to.SetString(string(text))
		return err
	})
}

func unmarshalText(to, from reflect.Value) error {
	return callMarshaler("UnmarshalText", to.Type(), func() error {
		return to.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(from.String()))
	})
}

// callMarshaler runs a method such as MarshalText of an application's type. If the method fails or panics, only the text of the error
// is kept. The call thus gets the same status code whether the failure happens on the calling or the serving node.
func callMarshaler(method string, t reflect.Type, call func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s of %s: panic: %v", method, t, p)
		}
	}()
	if err := call(); err != nil {
		return fmt.Errorf("%s of %s: %s", method, t, err.Error())
	}
	return nil
}
