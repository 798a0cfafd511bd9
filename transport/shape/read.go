package shape

import (
	"reflect"
	"slices"
	"strings"
)

// MismatchError reports that another release has written a payload with other fields.
type MismatchError struct {
	// Type is the reader's Go type, and Fields are the result of [Diff.Lost].
	Type   reflect.Type
	Fields []string
}

func (e *MismatchError) Error() string {
	return "the releases differ in the fields " + strings.Join(e.Fields, ", ") + " of " + e.Type.String()
}

// Origin is what a reader knows about the writers of a payload.
type Origin struct {
	// Removed is the subject's entry in History.Removed.
	Removed []string
	// IsForeign is true if another system has written the payload. It may then have more and fewer fields than any release, so only a field
	// that is in Removed can be lost.
	IsForeign bool
}

// Read decodes data into the value that to points to. If the data has the fields of an earlier type that one of the value's ConvertFrom
// methods takes, that method converts it. Read returns a *MismatchError if a field would be lost. unmarshal must ignore unknown fields.
//
// Read decodes the data at least twice. So callers first try a decoder that fails for an unknown field, and ask [Encoding.MayLack].
func (e Encoding) Read(data []byte, to any, from Origin, unmarshal func(data []byte, to any) error) error {
	value := reflect.ValueOf(to).Elem()
	value.SetZero()
	var tree any
	err := unmarshal(data, to)
	if unmarshal(data, &tree) != nil {
		return err
	}
	d := Diff{isForeign: from.IsForeign}
	if d.addValue("", tree, e.FieldsOf(value.Type())); err == nil {
		d.Retyped = nil // the decoder has coped, as it does with a number in a string
	}
	best, unknown := reflect.Value{}, d.unknown
	if err != nil {
		unknown++
	}
	for _, convert := range converters(value.Type()) { // the one that knows the most of the payload's fields
		fit, earlier := Diff{isForeign: from.IsForeign}, reflect.New(convert.Type.In(1))
		fit.addValue("", tree, e.FieldsOf(convert.Type.In(1)))
		if fit.unknown < unknown && fit.Lost(nil) == nil && unmarshal(data, earlier.Interface()) == nil {
			best, unknown = convert.Func.Call([]reflect.Value{reflect.Zero(value.Type()), earlier.Elem()})[0], fit.unknown
		}
	}
	if best.IsValid() {
		value.Set(best)
		return nil
	}
	if lost := d.Lost(from.Removed); lost != nil {
		return &MismatchError{value.Type(), lost}
	}
	return err
}

// MayLack reports whether a payload of type t may lose a removed field although the decoder has found no unknown field. That is so if t
// has the field, or has a protobuf message, whose decoder reports nothing.
func (e Encoding) MayLack(t reflect.Type, removed []string) bool {
	for path, kind := range e.FieldsOf(t) {
		if kind == opaque+optional || slices.Contains(removed, path) || slices.Contains(removed, AcceptedPrefix+path) {
			return true
		}
	}
	return false
}

// converters returns the methods of t that have the form ConvertFrom…(earlier) t.
func converters(t reflect.Type) (found []reflect.Method) {
	for m := range t.Methods() {
		if strings.HasPrefix(m.Name, "ConvertFrom") && m.Type.NumIn() == 2 && m.Type.NumOut() == 1 && m.Type.Out(0) == t {
			found = append(found, m)
		}
	}
	return found
}

// EarlierTypes returns the types that the ConvertFrom methods of t take.
func EarlierTypes(t reflect.Type) (types []reflect.Type) {
	for _, convert := range converters(t) {
		types = append(types, convert.Type.In(1))
	}
	return types
}

// Converts reports whether a ConvertFrom method of t reads all fields of a writer.
func (e Encoding) Converts(t reflect.Type, writer Fields) bool {
	return slices.ContainsFunc(EarlierTypes(t), func(earlier reflect.Type) bool { return e.FieldsOf(earlier).ReadsAll(writer) })
}

// ReadsAll reports whether a reader with the fields f loses nothing that a writer has.
func (f Fields) ReadsAll(writer Fields) bool { return Compare(writer, f).IsAddition() }
