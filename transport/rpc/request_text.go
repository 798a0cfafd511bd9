package rpc

import (
	"cmp"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"holon/transport/contract"
	"holon/transport/internal/fields"
	"holon/transport/payload"
)

// canonicalText describes a request without its contract.Once. Hashes of the text are stored, so its format must not change. It omits
// empty fields, and sorts fields and map entries, so that a repeat still matches after a deploy has added or reordered fields.
//
// An embedded struct appears as a field with the name of its type. Release 0.5 compares only this text's hash.
func canonicalText(request reflect.Value) string {
	declared := func(t reflect.Type) iter.Seq[fields.Field] { return slices.Values(fields.CBOR.Declared(t)) }
	return describer{declared}.text(request)
}

// flatText is the canonicalText that a request would have without embedded structs.
func flatText(request reflect.Value) string {
	return describer{fields.CBOR.Ungrouped}.text(request)
}

// describer makes the text of a request from the fields that fieldsOf yields.
type describer struct {
	fieldsOf func(reflect.Type) iter.Seq[fields.Field]
}

var onceType = reflect.TypeFor[contract.Once]()

func (d describer) text(v reflect.Value) string {
	if v.IsZero() || v.Type() == onceType {
		return ""
	}
	switch t := v.Type(); {
	case t == reflect.TypeFor[time.Time]():
		return v.Interface().(time.Time).UTC().Format(time.RFC3339Nano)
	case t.Kind() == reflect.String:
		return strconv.Quote(v.String())
	case v.CanInt(): // not through fmt, which would call a String method
		return strconv.FormatInt(v.Int(), 10)
	case t.Implements(reflect.TypeFor[proto.Message]()), contract.EncodesAsText(reflect.Indirect(v).Type()):
		encoded, _ := payload.Marshal(v.Interface()) // the call itself fails if the value cannot be encoded
		return string(encoded)
	case t.Kind() == reflect.Pointer:
		return cmp.Or(d.text(v.Elem()), "zero")
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return fmt.Sprintf("%x", v.Bytes())
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return joinSorted(d.elements(v))
	case t.Kind() == reflect.Map:
		return joinSorted(d.entries(v))
	case t.Kind() == reflect.Struct:
		return joinSorted(d.members(v))
	default:
		return fmt.Sprintf("%#v", v)
	}
}

func (d describer) elements(list reflect.Value) (parts []string) {
	for i := range list.Len() {
		parts = append(parts, strconv.Itoa(i)+":"+d.text(list.Index(i)))
	}
	return parts
}

func (d describer) entries(m reflect.Value) (parts []string) {
	for key, value := range m.Seq2() {
		parts = append(parts, d.text(key)+":"+d.text(value))
	}
	return parts
}

// members also describes the fields that another field hides, because a method in the same process can read them.
func (d describer) members(v reflect.Value) (parts []string) {
	for f := range d.fieldsOf(v.Type()) {
		if !f.IsExported() || f.Owner == onceType {
			continue
		}
		value, isPresent := f.ValueIn(v)
		if !isPresent {
			continue
		}
		if text := d.text(value); text != "" {
			parts = append(parts, f.DeclaredName()+":"+text)
		}
	}
	return parts
}

func joinSorted(parts []string) string {
	if parts == nil {
		return ""
	}
	slices.Sort(parts)
	return "{" + strings.Join(parts, ",") + "}"
}

// layoutText lists the fields that a type has in embedded structs, at any depth. It is empty if flatText is always the same as
// canonicalText. ancestors are the enclosing types.
func layoutText(t reflect.Type, ancestors []reflect.Type) string {
	if slices.Contains(ancestors, t) || contract.EncodesAsText(t) || contract.IsProtobuf(t) {
		return ""
	}
	ancestors = append(slices.Clip(ancestors), t)
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return layoutText(t.Elem(), ancestors)
	case reflect.Struct:
		var parts []string
		for f := range fields.CBOR.Ungrouped(t) {
			inner := layoutText(f.Type, ancestors)
			if f.Owner != t || inner != "" {
				parts = append(parts, fmt.Sprintf("%s:%t%s", f.Path, f.IsBehindPointer, inner))
			}
		}
		return joinSorted(parts)
	default:
		return ""
	}
}
