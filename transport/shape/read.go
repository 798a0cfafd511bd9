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
// Read decodes the data at least twice. So callers first try a decoder that fails for an unknown field, unless [Encoding.NeedsRead].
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
	best, bestFit := reflect.Value{}, d
	if err != nil {
		bestFit.unknown++
	}
	for _, convert := range e.ConversionsOf(value.Type()).usable {
		fit, earlier := Diff{isForeign: from.IsForeign}, reflect.New(convert.Type.In(1))
		fit.addValue("", tree, e.FieldsOf(convert.Type.In(1)))
		if fit.isCloserThan(bestFit) && fit.Lost(nil) == nil && unmarshal(data, earlier.Interface()) == nil {
			best, bestFit = convert.Func.Call([]reflect.Value{reflect.New(convert.Type.In(0).Elem()), earlier.Elem()})[0], fit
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

// NeedsRead reports whether a payload of type t needs [Encoding.Read] even if it has no unknown field.
func (e Encoding) NeedsRead(t reflect.Type, removed []string) bool {
	return e.ConversionsOf(t).needFields || len(removed) > 0 && e.MayLack(t, removed)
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

// ReadsAll reports whether a reader with the fields f loses nothing that a writer has.
func (f Fields) ReadsAll(writer Fields) bool { return Compare(writer, f).IsAddition() }
