// Package wiretype prepares the values of a contract for an encoder that cannot handle all of their fields. It converts a value to and from
// a wire type, which has the same structure, but a simpler type in place of each such field. It is machinery of packages dispatch and
// payload.
//
// cbor.go has the rules for calls, and json.go those for events. converter.go walks through pointers, containers and structs. text.go and
// protobuf.go convert the values at the ends of that walk. trial.go finds what is lost nevertheless, with the values of sample.go.
package wiretype

import (
	"reflect"
	"time"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/encoding/plain"
)

// Converter converts the values of one type to and from their wire type.
type Converter struct {
	wireType reflect.Type
	// encode converts a value to the wire type, and decode converts it back.
	encode, decode convertFunc
}

// convertFunc converts the value from, and stores the result in to, which must be zero.
type convertFunc func(to, from reflect.Value) error

// Encode converts a value, and returns a pointer to the result, for the encoder.
func (c *Converter) Encode(from reflect.Value) (any, error) {
	wireValue := reflect.New(c.wireType)
	return wireValue.Interface(), c.encode(wireValue.Elem(), from)
}

// Decode decodes data into the wire type with the function unmarshal, and converts the result. to must point to a zero value. A nil
// Converter converts nothing.
func (c *Converter) Decode(data []byte, to any, unmarshal func([]byte, any) error) error {
	if c == nil {
		return unmarshal(data, to)
	}
	wireValue := reflect.New(c.wireType)
	if err := unmarshal(data, wireValue.Interface()); err != nil {
		return err
	}
	return c.decode(reflect.ValueOf(to).Elem(), wireValue.Elem())
}

// rule says how one encoding treats types.
type rule struct {
	// forType returns the converter of t. If whole is false, the type's elements or fields are converted one by one instead.
	forType func(t reflect.Type) (_ Converter, whole bool)
	// tagOf returns the tag for a field of a wire type. If it is nil, tags stay as they are.
	tagOf func(reflect.StructField) reflect.StructTag
}

var timeType = reflect.TypeFor[time.Time]()

// has reports whether a pointer to t has the methods of the interface I.
func has[I any](t reflect.Type) bool { return reflect.PointerTo(t).Implements(reflect.TypeFor[I]()) }

// isOpaque reports whether only the methods of t can read and write its values.
func isOpaque(t reflect.Type) bool { return plain.EncodesAsText(t) || plain.IsProtobuf(t) }

func newConverter(t reflect.Type, r rule) *Converter {
	if t == nil || plain.Validate("", t) != nil {
		return nil
	}
	if c := r.converterForType(t); c.wireType != t {
		return &c
	}
	return nil
}

func unchanged(t reflect.Type) Converter { return Converter{t, assignValue, assignValue} }

// converterForType returns the wire type of t, with the conversions in both directions.
func (r rule) converterForType(t reflect.Type) Converter {
	if c, whole := r.forType(t); whole {
		return c
	}
	if c, differs := r.converterForComposite(t); differs {
		return c
	}
	return unchanged(t)
}

// converterWithoutMethods converts t to a type of the same structure, so that an encoder cannot call the methods of t.
func (r rule) converterWithoutMethods(t reflect.Type) Converter {
	if c, _ := r.converterForComposite(t); c.wireType != nil {
		return c
	}
	return Converter{wireType: basicValueOf(t).Type(), encode: func(to, from reflect.Value) error { return assignValue(to, from.Convert(to.Type())) }}
}

// converterForComposite returns how a container or struct type is converted. differs is false if no element or field needs
// converting.
func (r rule) converterForComposite(t reflect.Type) (_ Converter, differs bool) {
	switch t.Kind() {
	case reflect.Pointer:
		e := r.converterForType(t.Elem())
		return Converter{reflect.PointerTo(e.wireType), convertPointee(e.encode), convertPointee(e.decode)}, e.wireType != t.Elem()
	case reflect.Slice:
		e := r.converterForType(t.Elem())
		return Converter{reflect.SliceOf(e.wireType), convertEachElement(e.encode), convertEachElement(e.decode)}, e.wireType != t.Elem()
	case reflect.Array:
		e := r.converterForType(t.Elem())
		return Converter{reflect.ArrayOf(t.Len(), e.wireType), convertEachElement(e.encode), convertEachElement(e.decode)}, e.wireType != t.Elem()
	case reflect.Map:
		k := r.converterForMapKey(t.Key())
		e := r.converterForType(t.Elem())
		return Converter{reflect.MapOf(k.wireType, e.wireType), convertEachMapEntry(k.encode, e.encode), convertEachMapEntry(k.decode, e.decode)},
			k.wireType != t.Key() || e.wireType != t.Elem()
	case reflect.Struct:
		return r.converterForStruct(t)
	default:
		return Converter{}, false
	}
}

// converterForMapKey returns how a map key is converted for sending. Strings and integers stay as they are, and other keys become
// their text.
func (r rule) converterForMapKey(t reflect.Type) Converter {
	if v := reflect.Zero(t); t.Kind() == reflect.String || v.CanInt() || v.CanUint() {
		return r.converterForType(t)
	}
	return Converter{reflect.TypeFor[string](), marshalText, unmarshalText}
}

func (r rule) converterForStruct(t reflect.Type) (_ Converter, differs bool) {
	var wireFields []reflect.StructField
	var converters []Converter
	for _, f := range fields.CBOR.Declared(t) {
		if !f.IsExported() { // only contract.Principal may have such fields
			continue
		}
		c := r.converterForType(f.Type)
		differs = differs || c.wireType != f.Type
		if f.IsEmbedded() {
			c = r.converterForEmbedded(f.Type)
		}
		wireField := r.wireFieldOf(f, c.wireType)
		differs = differs || wireField.Tag != f.Tag
		wireFields = append(wireFields, wireField)
		converters = append(converters, c)
	}
	return Converter{
		wireType: reflect.StructOf(wireFields),
		encode: func(to, from reflect.Value) (err error) {
			for i := 0; i < len(converters) && err == nil; i++ {
				err = converters[i].encode(to.Field(i), from.Field(wireFields[i].Index[0]))
			}
			return err
		},
		decode: func(to, from reflect.Value) (err error) {
			for i := 0; i < len(converters) && err == nil; i++ {
				err = converters[i].decode(to.Field(wireFields[i].Index[0]), from.Field(i))
			}
			return err
		},
	}, differs
}

// wireFieldOf returns the field of a wire type that stands for f. It stays embedded only if the encoding promotes its fields.
func (r rule) wireFieldOf(f fields.Field, wireType reflect.Type) reflect.StructField {
	wireField := f.StructField
	wireField.Type = wireType
	wireField.Anonymous = f.IsEmbedded()
	if r.tagOf != nil {
		wireField.Tag = r.tagOf(wireField)
	}
	return wireField
}

// converterForEmbedded returns how an embedded struct, or a pointer to one, is converted. It always gets a new type, because
// reflect.StructOf cannot embed a type that has methods.
func (r rule) converterForEmbedded(t reflect.Type) Converter {
	if t.Kind() == reflect.Pointer {
		c := r.converterForEmbedded(t.Elem())
		return Converter{reflect.PointerTo(c.wireType), convertPointee(c.encode), convertPointee(c.decode)}
	}
	c, _ := r.converterForStruct(t)
	return c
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
