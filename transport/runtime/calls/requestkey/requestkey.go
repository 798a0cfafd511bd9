// Package requestkey finds the idempotency key in the type of a method's request. Calls and routes both ask it, so that they use the
// same field.
package requestkey

import (
	"reflect"
	"slices"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/fields"
)

// Location is the place of a contract.Once, or of a pointer to one, in a request.
type Location struct {
	// Field has an Index that leads from the request to the field.
	Field fields.Field
	// IsOwn is true if the request or a struct that it embeds declares the field. A key in a named struct may belong to another
	// request, which this one only passes on.
	IsOwn bool
	// IsSent is false if the key does not reach another node, because another field has the same name.
	IsSent bool
	// depth counts the objects of the encoding that lie between the request and the field.
	depth int
}

// maxDepth limits how many nested objects Find enters, since a protobuf message may contain itself. Embedded structs do not count.
const maxDepth = 3

// Find returns the outermost key of a request type, or nil if there is none.
func Find(request reflect.Type) *Location {
	if isOnce(request) {
		return &Location{IsSent: true}
	}
	return find(request, maxDepth)
}

func find(t reflect.Type, depthLeft int) (outermost *Location) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || depthLeft == 0 {
		return nil
	}
	for f := range fields.CBOR.All(t) {
		if l := findInField(f, depthLeft); l != nil && l.precedes(outermost) {
			outermost = l
		}
	}
	return outermost
}

func findInField(f fields.Field, depthLeft int) *Location {
	switch {
	case !f.IsExported():
		return nil
	case isOnce(f.Type) && f.IsEmbedded():
		return &Location{Field: f, IsOwn: true, IsSent: f.Promoted[0].IsEncoded()}
	case isOnce(f.Type):
		return &Location{Field: f, IsOwn: true, IsSent: f.IsEncoded()}
	case f.IsEmbedded():
		return nil // find gets its fields next
	}
	l := find(f.Type, depthLeft-1)
	if l != nil {
		l.Field.Index = slices.Concat(f.Index, l.Field.Index)
		l.IsOwn = l.IsOwn && f.Anonymous
		l.IsSent = l.IsSent && f.IsEncoded()
		l.depth++
	}
	return l
}

func isOnce(t reflect.Type) bool {
	return t == reflect.TypeFor[contract.Once]() || t == reflect.TypeFor[*contract.Once]()
}

// precedes reports whether l lies further out than other, which may be nil.
func (l *Location) precedes(other *Location) bool {
	switch {
	case other == nil:
		return true
	case l.depth != other.depth:
		return l.depth < other.depth
	default:
		return len(l.Field.Index) < len(other.Field.Index)
	}
}

// KeyIn returns the key in a request, or "" if it has none.
func (l *Location) KeyIn(request reflect.Value) string {
	request = reflect.Indirect(request)
	if !request.IsValid() {
		return ""
	}
	once, ok := l.Field.ValueIn(request)
	if !ok || once.IsZero() {
		return ""
	}
	return reflect.Indirect(once).Field(0).String()
}
