package rpc

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"holon/transport/contract"
	"holon/transport/internal/fields"
	"holon/transport/internal/requestkey"
	"holon/transport/payload"
)

// canonicalText describes a request without its contract.Once. Hashes of the text are stored, so its format must not change. It omits
// empty fields, and sorts fields and map entries, so that a repeat still matches after a deploy has added or reordered fields.
//
// An embedded struct appears as a field with the name of its type. Release 0.5 compares only this text's hash.
func canonicalText(request reflect.Value) string {
	return describer{}.text(request)
}

// flatText is the canonicalText that a request would have without embedded structs. Two requests of one type that differ in that text
// also differ in this one.
func flatText(request reflect.Value) string {
	return describer{isFlat: true}.text(request)
}

// describer makes the canonicalText or the flatText of a request.
type describer struct{ isFlat bool }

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
		return joinSorted(d.members(v, fields.CBOR.Declared(t)))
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
func (d describer) members(v reflect.Value, list []fields.Field) (parts []string) {
	for _, f := range list {
		value, isPresent := f.ValueIn(v)
		switch {
		case !isPresent, isKey(f):
		case d.isFlat && f.IsGroup():
			parts = append(parts, d.groupMembers(v, f, value)...)
		case f.IsExported():
			if text := d.text(value); text != "" {
				parts = append(parts, d.nameOf(f)+":"+text)
			}
		}
	}
	return parts
}

// groupMembers describes the fields of the struct that v embeds as group. If they are all empty, a pointer must still differ from nil,
// which may mean "change nothing". A pointer that holds the key is never nil here.
func (d describer) groupMembers(v reflect.Value, f fields.Field, group reflect.Value) []string {
	parts := d.members(v, f.Promoted)
	isPointerToEmpty := parts == nil && group.Kind() == reflect.Pointer && !group.IsNil()
	if isPointerToEmpty && requestkey.Find(f.Type) == nil {
		return []string{f.Path + ":zero"}
	}
	return parts
}

// nameOf tells apart the fields of a flat text that have the same name.
func (d describer) nameOf(f fields.Field) string {
	if d.isFlat && f.IsHidden() {
		return f.Path
	}
	return f.DeclaredName()
}

// isKey reports whether a field is a contract.Once, or a part of one.
func isKey(f fields.Field) bool { return f.Type == onceType || f.Owner == onceType }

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
			if isKey(f) && !f.IsBehindPointer { // neither text has it
				continue
			}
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
