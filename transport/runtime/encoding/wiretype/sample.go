package wiretype

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/encoding/plain"
)

// sampleKind says how much of a sample value is set.
type sampleKind int

const (
	zero sampleKind = iota
	// pointersToZero has every pointer and one element in each container, but only zero values at the ends. A pointer to a pointer
	// points to nil.
	pointersToZero
	// filled has 1 in each number, and the like in all other types.
	filled
)

// sampleTexts fill the types that only UnmarshalText can fill. A type that refuses all of them stays zero.
var sampleTexts = []string{"1", "en", "EUR", "1.0.0", "2001-01-01", "1.0.0.0", "1.0.0.0/8", "1.0.0.0:1"}

// sampleOf returns an addressable value of the plain type t.
func sampleOf(t reflect.Type, kind sampleKind) reflect.Value {
	v := reflect.New(t).Elem()
	switch k := t.Kind(); {
	case kind == zero, plain.IsProtobuf(t):
	case plain.EncodesAsText(t):
		for i := 0; i < len(sampleTexts) && unmarshalText(v, reflect.ValueOf(sampleTexts[i])) != nil; i++ {
			v.SetZero()
		}
	case k == reflect.Pointer && t.Elem().Kind() == reflect.Pointer && kind == pointersToZero:
		v.Set(reflect.New(t.Elem()))
	case k == reflect.Pointer:
		v.Set(sampleOf(t.Elem(), kind).Addr())
	case k == reflect.Slice:
		v.Set(reflect.Append(v, sampleOf(t.Elem(), kind)))
	case k == reflect.Array && t.Len() > 0:
		v.Index(0).Set(sampleOf(t.Elem(), kind))
	case k == reflect.Map:
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(sampleOf(t.Key(), kind), sampleOf(t.Elem(), kind))
	case k == reflect.Struct && t != timeType:
		for _, f := range partsOf(t) {
			v.FieldByIndex(f.Index).Set(sampleOf(f.Type, kind))
		}
	case kind == filled && k != reflect.Array:
		v.Set(basicValueOf(t).Convert(t))
	}
	return v
}

// basicValueOf returns a value other than zero, which converts to the time, boolean, string or number t. Its type can hold all values
// of t.
func basicValueOf(t reflect.Type) reflect.Value {
	var value any = int64(1)
	switch v := reflect.Zero(t); {
	case t == timeType:
		value = time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC) // a type that keeps only the date or the month keeps all of it
	case t.Kind() == reflect.Bool:
		value = true
	case t.Kind() == reflect.String:
		value = "1"
	case v.CanUint():
		value = uint64(1)
	case v.CanFloat():
		value = 1.0
	}
	return reflect.ValueOf(value)
}

// partsOf returns the exported fields of a struct, each with a dot before its name, or the unnamed key and element of another type.
func partsOf(t reflect.Type) (parts []reflect.StructField) {
	switch t.Kind() {
	case reflect.Struct:
		for _, f := range fields.JSON.Declared(t) {
			if f.IsExported() {
				parts = append(parts, reflect.StructField{Name: f.Path, Type: f.Type, Tag: f.Tag, Index: f.Index})
			}
		}
		return parts
	case reflect.Map:
		return []reflect.StructField{{Type: t.Key()}, {Type: t.Elem()}}
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return []reflect.StructField{{Type: t.Elem()}}
	default:
		return nil
	}
}

var errChanged = errors.New(" is lost or changed")

// compare returns an error if what has arrived differs from the sample that was sent. Its text begins with the path of the first
// difference. Containers have at most one element that is not zero.
func compare(sent, arrived reflect.Value) error {
	var isSame bool
	switch t := sent.Type(); {
	case t == timeType:
		isSame = sent.Interface().(time.Time).Equal(arrived.Interface().(time.Time))
	case isOpaque(t): // equal values may differ inside
		isSame = sent.IsZero() || !arrived.IsZero() || plain.IsProtobuf(t)
	case t.Kind() == reflect.Struct:
		for _, f := range partsOf(t) {
			if err := compare(sent.FieldByIndex(f.Index), arrived.FieldByIndex(f.Index)); err != nil {
				return fmt.Errorf("%s%w", f.Name, err)
			}
		}
		return nil
	case partsOf(t) == nil, sent.IsZero(), arrived.IsZero():
		isSame = reflect.DeepEqual(sent.Interface(), arrived.Interface())
	case t.Kind() == reflect.Pointer:
		return compare(sent.Elem(), arrived.Elem())
	case sent.Len() != arrived.Len():
	case t.Kind() == reflect.Map:
		return compare(sent.MapIndex(sent.MapKeys()[0]), arrived.MapIndex(arrived.MapKeys()[0]))
	default:
		return compare(sent.Index(0), arrived.Index(0))
	}
	if !isSame {
		return errChanged
	}
	return nil
}
