package callhash

import (
	"hash/fnv"
	"reflect"
	"slices"
	"strings"
	"sync"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/encoding/shape"
)

// requestType describes the type of a request on this node.
type requestType struct {
	fields shape.Fields
	// spellings has, for each path of fields, all that the text of a value depends on. Hashes of them are stored, so they must not change.
	spellings   map[string]string
	hasProtobuf bool
}

// requestTypes caches the results of describe.
var requestTypes sync.Map

func describe(t reflect.Type) *requestType {
	if cached, ok := requestTypes.Load(t); ok {
		return cached.(*requestType)
	}
	r := &requestType{fields: shape.CBOR.FieldsOf(t), spellings: make(map[string]string)}
	r.addSpellings("", "", t)
	requestTypes.Store(t, r)
	return r
}

var unsignedKinds = []reflect.Kind{reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64}

func (r *requestType) addSpellings(path, label string, t reflect.Type) {
	kind, isSent := r.fields[path]
	if !isSent {
		return
	}
	r.spellings[path] = label + " " + strings.TrimSuffix(kind, "?") // omitempty changes no text
	switch {
	case t.Kind() == reflect.Pointer:
		r.addSpellings(path, label+"*", t.Elem())
	case plain.IsProtobuf(t):
		r.hasProtobuf = true
		r.spellings[path] += shape.Digest(shape.JSON.FieldsOf(t))
	case slices.Contains(unsignedKinds, t.Kind()):
		r.spellings[path] += " unsigned"
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		r.addSpellings(path+"[]", "", t.Elem())
	case t.Kind() == reflect.Map:
		r.addSpellings(path+"[]", t.Key().Kind().String(), t.Elem())
	case t.Kind() == reflect.Struct:
		for f := range fields.CBOR.Encoded(t) {
			r.addSpellings(path+"."+strings.ToLower(f.DeclaredName()), f.DeclaredName(), f.Type)
		}
	}
}

// formOf returns the value for Version.Form, which is never zero. It is short, because a method has few forms.
func formOf(paths shape.Fields, spellings map[string]string) uint64 {
	return 1 + hashOfPaths(paths, spellings)%(1<<31-1)
}

// hashOfPaths adds up a hash for each path, so that the order of the map does not matter. spellings may be nil.
func hashOfPaths(paths shape.Fields, spellings map[string]string) (sum uint64) {
	for path := range paths {
		h := fnv.New64a()
		h.Write([]byte(spellings[path]))
		h.Write([]byte(path))
		sum += h.Sum64()
	}
	return sum
}
