// Package fields says which fields of a struct an encoder writes, and under which names. Code that walks through the type of a request,
// a reply or an event asks this package, so that all such code agrees with the encoders about embedded structs.
//
// The package encodes nothing. It imports only the standard library, because package contract uses it.
package fields

import (
	"cmp"
	"iter"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Field is a field of a struct, or of a struct that is embedded in it.
type Field struct {
	// StructField has an Index that leads from the outer struct through the embedded ones.
	reflect.StructField
	// EncodedName is the field's name in the encoding.
	EncodedName string
	// Path holds the Go names that lead from the outer struct to the field, as in ".Customer.ID".
	Path string
	// Owner is the struct that declares the field.
	Owner reflect.Type
	// IsBehindPointer is true if the field belongs to an embedded pointer. The field is absent while that pointer is nil.
	IsBehindPointer bool
	// Promoted holds the fields of the field's struct, if IsEmbedded is true.
	Promoted []Field

	role role
	tag  tag
}

// role says what an encoder does with a field.
type role int

const (
	// ignored is for an unexported field, and for one with the tag "-".
	ignored role = iota
	embedded
	hidden
	encoded
)

// IsEncoded reports whether the encoder writes the field under its EncodedName.
func (f Field) IsEncoded() bool { return f.role == encoded }

// IsHidden reports whether the encoder leaves the field out because another field has the same name.
func (f Field) IsHidden() bool { return f.role == hidden }

// IsEmbedded reports whether the encoder writes the fields of the field's struct as if the outer struct declared them. That is not so
// for an embedded struct whose tag gives it a name.
func (f Field) IsEmbedded() bool { return f.role == embedded }

// IsGroup reports whether the field is an embedded struct that only groups fields. Moving a field into or out of a group changes no
// encoding. An embedded time.Time is no group, because its methods encode the outer struct.
func (f Field) IsGroup() bool { return f.IsEmbedded() && !hasMarshaler(f.Type) }

// DeclaredName returns the name in the field's json tag, or else its Go name. Stored forms use this name, even if an encoder does not.
func (f Field) DeclaredName() string { return cmp.Or(f.TagName(), f.Name) }

// TagName returns the name in the field's json tag, or "".
func (f Field) TagName() string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}

// Options returns what follows the name in the field's json tag, such as "omitempty,string".
func (f Field) Options() string {
	_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	return options
}

// HasEmbedOption reports whether the option embed makes encoding/json treat a named field like an embedded one. CBOR and huma do not know
// the option, and the other methods of Field ignore it.
func (f Field) HasEmbedOption() bool {
	return !f.Anonymous && f.TagName() == "" && slices.Contains(strings.Split(f.Options(), ","), "embed")
}

// ValueIn returns the field in a value of the outer struct. ok is false if an embedded pointer on the way is nil.
func (f Field) ValueIn(outer reflect.Value) (_ reflect.Value, ok bool) {
	value, err := outer.FieldByIndexErr(f.Index)
	return value, err == nil
}

// AllocateIn is like ValueIn, but replaces the nil pointers on the way. They must be settable.
func (f Field) AllocateIn(outer reflect.Value) reflect.Value {
	value := outer
	for _, i := range f.Index {
		if value.Kind() == reflect.Pointer && value.IsNil() {
			value.Set(reflect.New(value.Type().Elem()))
		}
		value = reflect.Indirect(value).Field(i)
	}
	return value
}

// Encoding selects the rules of an encoder. Neither encoder looks at the fields of a struct whose own methods encode it, so callers
// deal with such a type first.
type Encoding int

const (
	// JSON follows encoding/json, which encodes events, stored replies and the bodies of HTTP.
	JSON Encoding = iota
	// CBOR follows fxamacker/cbor, which encodes calls.
	CBOR
)

// Encoded yields the fields that the encoder writes for the struct t, in the encoder's order.
func (e Encoding) Encoded(t reflect.Type) iter.Seq[Field] {
	return func(yield func(Field) bool) {
		for f := range e.All(t) {
			if f.IsEncoded() && !yield(f) {
				return
			}
		}
	}
}

// All yields every field of the struct t, whatever the encoder does with it. The promoted fields follow their embedded struct.
func (e Encoding) All(t reflect.Type) iter.Seq[Field] {
	return func(yield func(Field) bool) { walk(e.Declared(t), Field.IsEmbedded, yield) }
}

// Ungrouped yields the fields that the struct t would declare if it had no groups: see [Field.IsGroup].
func (e Encoding) Ungrouped(t reflect.Type) iter.Seq[Field] {
	return func(yield func(Field) bool) {
		walk(e.Declared(t), Field.IsGroup, func(f Field) bool { return f.IsGroup() || yield(f) })
	}
}

// walk passes the fields to yield until that returns false. It also passes the promoted fields of those that it enters.
func walk(list []Field, enters, yield func(Field) bool) bool {
	for _, f := range list {
		if !yield(f) {
			return false
		}
		if enters(f) && !walk(f.Promoted, enters, yield) {
			return false
		}
	}
	return true
}

// declaredByType caches the results of Encoding.Declared.
var declaredByType [2]sync.Map

// Declared returns the fields that the struct t itself declares. The caller must not change the result.
func (e Encoding) Declared(t reflect.Type) []Field {
	cached, ok := declaredByType[e].Load(t)
	if !ok {
		declared := e.fieldsOf(Field{StructField: reflect.StructField{Type: t}}, nil)
		e.markEncoded(t, declared)
		cached, _ = declaredByType[e].LoadOrStore(t, declared)
	}
	return cached.([]Field)
}

// fieldsOf returns the fields of an embedded struct, of which none is marked as encoded yet. ancestors are the structs around it,
// because a struct may embed a pointer to itself.
func (e Encoding) fieldsOf(parent Field, ancestors []reflect.Type) (list []Field) {
	owner := pointee(parent.Type)
	if slices.Contains(ancestors, owner) {
		return nil
	}
	ancestors = append(slices.Clip(ancestors), owner)
	isBehindPointer := parent.IsBehindPointer || parent.Type.Kind() == reflect.Pointer
	for declared := range owner.Fields() {
		f := Field{StructField: declared, Owner: owner, IsBehindPointer: isBehindPointer, tag: e.readTag(declared.Tag)}
		f.Index = slices.Concat(parent.Index, declared.Index)
		f.Path = parent.Path + "." + declared.Name
		f.EncodedName = cmp.Or(f.tag.name, declared.Name)
		f.role = initialRole(f)
		if f.IsEmbedded() {
			f.Promoted = e.fieldsOf(f, ancestors)
		}
		list = append(list, f)
	}
	return list
}

func initialRole(f Field) role {
	embedsStruct := f.Anonymous && pointee(f.Type).Kind() == reflect.Struct
	switch {
	case f.tag.isDash, !f.IsExported() && !embedsStruct:
		return ignored
	case embedsStruct && f.tag.name == "":
		return embedded
	default:
		return hidden // until markEncoded finds that no other field takes its name
	}
}

// pointee returns the type that t points to, or t if it is no pointer.
func pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
