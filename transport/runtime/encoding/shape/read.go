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
	// NeedsAllFields is true if the writer may act on fields that the reader lacks. A value in such a field then counts as lost.
	NeedsAllFields bool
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
	d.addValue("", tree, e.FieldsOf(value.Type()))
	if err == nil {
		d.Retyped = nil // the decoder has coped, as it does with a number in a string
	} else {
		d.unknown++
	}
	// A payload that only lacks a removed field is from a later release, although it looks like an earlier form.
	lost := d.Lost(from.Removed)
	mayBeEarlierForm := lost == nil || d.unknown > 0
	decode := func(earlier any) error { return unmarshal(data, earlier) }
	if mayBeEarlierForm && e.setConverted(value, tree, d, from, decode) {
		return nil
	}
	if lost == nil && from.NeedsAllFields {
		lost = Names(d.Unread)
	}
	if lost != nil {
		return &MismatchError{value.Type(), lost}
	}
	return err
}

// setConverted sets value by the conversion that fits a payload best. It returns false if none fits better than the value's own type,
// whose differences are best. tree is the payload decoded into an any.
func (e Encoding) setConverted(value reflect.Value, tree any, best Diff, from Origin, decode func(earlier any) error) (isSet bool) {
	isCurrent := func(path string) bool { return e.FieldsOf(value.Type())[path] != "" }
	mayIgnore := func(path string) bool { return from.IsForeign || slices.Contains(from.Removed, AcceptedPrefix+path) }
	for _, m := range e.ConversionsOf(value.Type()).usable {
		var fit Diff
		fit.addValue("", tree, e.FieldsOf(m.Type.In(1)))
		if slices.ContainsFunc(fit.Unread, isCurrent) {
			continue
		}
		fit.Unread = slices.DeleteFunc(fit.Unread, mayIgnore)
		if !fit.isCloserThan(best) || fit.Lost(nil) != nil {
			continue
		}
		earlier := reflect.New(m.Type.In(1))
		if decode(earlier.Interface()) == nil {
			value.Set(convert(m, earlier.Elem()))
			best = fit
			isSet = true
		}
	}
	return isSet
}

// NeedsRead reports whether a payload of type t needs [Encoding.Read] even if it has no unknown field.
func (e Encoding) NeedsRead(t reflect.Type, removed []string) bool {
	if e.ConversionsOf(t).needFields {
		return true
	}
	return len(removed) > 0 && e.MayLack(t, removed)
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
