package shape

import (
	"fmt"
	"slices"
	"strings"
)

// Diff holds the paths at which a writer's fields differ from a reader's. It leaves out the fields inside a field that is listed.
type Diff struct {
	// Unread are written but not read, and Retyped are read as another kind.
	Unread, Retyped []string
	// Absent are read but not written. Omitted are optional fields that are not written, and so may really be zero.
	Absent, Omitted []string
	// unknown counts a payload's fields that the reader lacks, even those whose value is zero. isForeign is Origin.IsForeign.
	unknown   int
	isForeign bool
}

// Compare returns the differences between two types.
func Compare(writer, reader Fields) (d Diff) {
	for path := range writer {
		switch {
		case reader[path] == "" && haveSameParent(path, writer, reader):
			d.Unread = append(d.Unread, path)
		case reader[path] != "" && kindsDiffer(writer.kind(path), reader.kind(path)):
			d.Retyped = append(d.Retyped, path)
		}
	}
	for path := range reader {
		if writer[path] == "" && haveSameParent(path, writer, reader) {
			d.addMissing(path, reader)
		}
	}
	return d
}

// CompareValue returns the differences between a payload, which was decoded into an any, and a type.
func CompareValue(payload any, reader Fields) (d Diff) {
	d.addValue("", payload, reader)
	return d
}

// kindsDiffer reports whether two kinds are known to differ. An opaque field may have any kind.
func kindsDiffer(a, b string) bool { return a != b && a != opaque && b != opaque }

// IsAddition reports whether the reader has all of the writer's fields.
func (d Diff) IsAddition() bool { return d.Unread == nil && d.Retyped == nil }

// isCloserThan compares two readers of one payload. The closer one knows more of its fields, or else reads all its values and misses
// only some of the fields that the other misses.
func (d Diff) isCloserThan(other Diff) bool {
	if d.unknown != other.unknown {
		return d.unknown < other.unknown
	}
	missesOthers := slices.ContainsFunc(d.Absent, func(path string) bool { return !slices.Contains(other.Absent, path) })
	return len(d.Unread) == 0 && !missesOthers && len(d.Absent) < len(other.Absent)
}

// haveSameParent reports whether both types have the object that path is a field of.
func haveSameParent(path string, a, b Fields) bool {
	parent, isField := parentOf(path)
	return isField && a.kind(parent) == object && b.kind(parent) == object
}

func parentOf(path string) (parent string, isField bool) {
	dot := strings.LastIndexByte(path, '.')
	return path[:max(dot, 0)], dot >= 0 && !strings.HasSuffix(path, "[]")
}

func (d *Diff) addMissing(path string, reader Fields) {
	if !reader.isRequired(path) {
		d.Omitted = append(d.Omitted, path)
	} else {
		d.Absent = append(d.Absent, path)
	}
}

// addValue adds the differences between a payload's value at path, which was decoded into an any, and the reader's fields.
func (d *Diff) addValue(path string, value any, reader Fields) {
	kind, _, _ := strings.Cut(reader.kind(path), ":")
	switch members, isMap := membersOf(value); {
	case value == nil || kind == opaque:
	case isMap && kind == object:
		d.addMembers(path, members, reader)
	case kind == list && kindOf(value) == list, kind == list && isMap:
		for _, element := range elementsOf(value) {
			d.addValue(path+"[]", element, reader)
		}
	case kindOf(value) != kind:
		d.Retyped = append(d.Retyped, path)
	}
}

// addMembers is addValue for the members of an object.
func (d *Diff) addMembers(path string, members map[string]any, reader Fields) {
	written := make(map[string]bool, len(members))
	for name, member := range members {
		at := path + "." + strings.ToLower(name)
		written[at] = true
		if reader[at] != "" {
			d.addValue(at, member, reader)
			continue
		}
		d.unknown++
		if !isZero(member) {
			d.Unread = append(d.Unread, at)
		}
	}
	for at := range reader {
		if parent, isField := parentOf(at); isField && parent == path && !written[at] {
			d.addMissing(at, reader)
		}
	}
}

func kindOf(value any) string {
	switch value.(type) {
	case map[string]any, map[any]any:
		return object
	case []any:
		return list
	case string:
		return text
	case bool:
		return boolean
	default:
		return number
	}
}

// membersOf returns the members of a struct or a map. In CBOR, their keys need not be strings.
func membersOf(value any) (members map[string]any, isMap bool) {
	inCBOR, isCBOR := value.(map[any]any)
	if !isCBOR {
		members, isMap = value.(map[string]any)
		return members, isMap
	}
	members = make(map[string]any, len(inCBOR))
	for key, member := range inCBOR {
		members[fmt.Sprint(key)] = member
	}
	return members, true
}

func elementsOf(value any) []any {
	elements, _ := value.([]any)
	members, _ := membersOf(value)
	for _, member := range members {
		elements = append(elements, member)
	}
	return elements
}

func isZero(value any) bool {
	if kind := kindOf(value); kind == object || kind == list {
		return len(elementsOf(value)) == 0
	}
	return slices.Contains([]any{nil, "", false, 0.0, uint64(0)}, value)
}

// Lost returns the names of the fields for which the reader would get a wrong zero, with those whose values it would miss. The result
// is empty if one side has only added fields. removed is the subject's entry in History.Removed.
//
// A field is renamed if each side has one that the other lacks. If only the writer lacks a field, it takes the history to tell a field
// that was removed from one that was added.
func (d Diff) Lost(removed []string) []string {
	if d.isForeign {
		d.Omitted = slices.Concat(d.Absent, d.Omitted)
		d.Absent = nil
	}
	isRemoved := func(path string) bool {
		return slices.Contains(removed, path) || slices.Contains(removed, AcceptedPrefix+path)
	}
	isAccepted := func(path string) bool { return slices.Contains(removed, AcceptedPrefix+path) }
	isUnchanged := func(path string) bool { return !slices.Contains(removed, path) } // then the payload is faulty, as the decoder reports
	unread := slices.DeleteFunc(slices.Clone(d.Unread), isAccepted)
	lost := slices.DeleteFunc(slices.Clone(d.Retyped), isUnchanged)
	switch {
	case len(unread) > 0 && len(d.Absent) > 0:
		lost = slices.Concat(lost, unread, d.Absent)
	case len(unread) > 0 && len(d.Omitted) > 0 && slices.ContainsFunc(slices.Concat(unread, d.Omitted), isRemoved):
		lost = slices.Concat(lost, unread, d.Omitted)
	default:
		lost = append(lost, slices.DeleteFunc(slices.Clone(d.Absent), func(path string) bool { return !isRemoved(path) })...)
	}
	return Names(lost)
}

// Names returns the sorted names of the fields at the paths, for messages.
func Names(paths []string) (names []string) {
	for _, path := range paths {
		if path == "" {
			path = "the whole value"
		}
		names = append(names, strings.TrimPrefix(path, "."))
	}
	slices.Sort(names)
	return slices.Compact(names)
}
