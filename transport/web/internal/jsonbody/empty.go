package jsonbody

import (
	"bytes"
	"reflect"
	"sync"

	"github.com/danielgtaylor/huma/v2"
)

// EncodeReply writes a response body into an empty buffer. Unlike encoding/json, it writes nil lists and maps as empty ones, because
// that is what their schemas promise. A field with the tag nullable:"true" stays null, and so does a value inside an interface.
//
// It corrects the JSON and not the value, which the handler may share with other requests.
func EncodeReply(buffer *bytes.Buffer, body any) error {
	if err := huma.DefaultJSONFormat.Marshal(buffer, body); err != nil {
		return err
	}
	if body == nil || !bytes.Contains(buffer.Bytes(), []byte("null")) {
		return nil
	}
	f := nullFiller{in: buffer.Bytes()}
	f.readValue(slotOfReply(reflect.TypeOf(body)))
	if f.copied > 0 {
		f.out = append(f.out, f.in[f.copied:]...)
		buffer.Reset()
		buffer.Write(f.out)
	}
	return nil
}

// slot is a place for a value in the JSON of a type. The zero slot leaves its value as it is.
type slot struct {
	// empty replaces a null. It is "" if null is allowed here.
	empty string
	inner *innerSlots
}

// innerSlots holds the places inside a list, a map or a struct.
type innerSlots struct {
	items   slot
	members map[string]slot
}

func (s slot) item() slot {
	if s.inner == nil {
		return slot{}
	}
	return s.inner.items
}

func (s slot) member(name []byte) slot {
	if s.inner == nil || s.inner.members == nil {
		return s.item()
	}
	return s.inner.members[string(name)]
}

// replySlots holds the slot of each type that has been a reply.
var replySlots sync.Map

func slotOfReply(t reflect.Type) slot {
	s, ok := replySlots.Load(t)
	if !ok {
		s = newSlot(t, t.Kind() == reflect.Pointer, make(map[reflect.Type]*innerSlots))
		replySlots.Store(t, s)
	}
	return s.(slot)
}

// newSlot returns the place of a type's values. known holds the types that have been met, so that a type may contain itself.
func newSlot(t reflect.Type, mayBeNull bool, known map[reflect.Type]*innerSlots) (s slot) {
	t = Deref(t)
	if t.Kind() != reflect.Struct && EncodesItself(reflect.PointerTo(t)) { // the MarshalJSON of a struct usually keeps its members
		return slot{}
	}
	switch {
	case mayBeNull:
	case IsBytes(t):
		s.empty = `""`
	case t.Kind() == reflect.Slice:
		s.empty = "[]"
	case t.Kind() == reflect.Map:
		s.empty = "{}"
	}
	if s.inner = known[t]; s.inner != nil {
		return s
	}
	s.inner = new(innerSlots)
	known[t] = s.inner
	switch t.Kind() {
	case reflect.Slice, reflect.Array, reflect.Map:
		s.inner.items = newSlot(t.Elem(), t.Elem().Kind() == reflect.Pointer, known)
	case reflect.Struct:
		s.inner.members = make(map[string]slot)
		for _, m := range Members(t) {
			s.inner.members[m.Name] = newSlot(m.Field.Type, m.MayBeNull(), known)
		}
	}
	return s
}

// nullFiller replaces nulls in the output of encoding/json, which is valid and has no white space before its end.
type nullFiller struct {
	in  []byte
	pos int
	// out holds the first copied bytes of in, with their replacements.
	out    []byte
	copied int
}

// readValue moves past the value at pos.
func (f *nullFiller) readValue(s slot) {
	switch f.in[f.pos] {
	case '"':
		f.readString()
	case '[':
		for f.nextElement(']') {
			f.readValue(s.item())
		}
	case '{':
		for f.nextElement('}') {
			name := f.readString()
			f.pos++ // the colon
			f.readValue(s.member(name))
		}
	default:
		f.readLiteral(s)
	}
}

// nextElement moves past a bracket or a comma, and reports whether an element follows. Otherwise it has moved past the closing bracket.
func (f *nullFiller) nextElement(closing byte) bool {
	if f.in[f.pos] != closing {
		f.pos++
	}
	if f.in[f.pos] != closing {
		return true
	}
	f.pos++
	return false
}

// readString returns the text between the quotes, with its escapes.
func (f *nullFiller) readString() []byte {
	start := f.pos + 1
	for f.pos = start; f.in[f.pos] != '"'; f.pos++ {
		if f.in[f.pos] == '\\' {
			f.pos++
		}
	}
	f.pos++
	return f.in[start : f.pos-1]
}

// readLiteral moves past a number, a bool or a null.
func (f *nullFiller) readLiteral(s slot) {
	start := f.pos
	f.pos += bytes.IndexAny(f.in[start:], ",]}\n")
	if f.in[start] == 'n' && s.empty != "" {
		f.out = append(f.out, f.in[f.copied:start]...)
		f.out = append(f.out, s.empty...)
		f.copied = f.pos
	}
}
