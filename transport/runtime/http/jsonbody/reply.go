package jsonbody

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"sync"
	"time"
)

var nilAsEmpty = json.JoinOptions(nilAsNull, json.FormatNilSliceAsNull(false), json.FormatNilMapAsNull(false))

// EncodeReply writes a response body into an empty buffer. Unlike encoding/json, it writes nil lists and maps as empty ones, because
// that is what their schemas promise. A field with the tag nullable:"true" stays null, and so does a value inside an interface. A time
// with the tag format:"date" becomes a date.
//
// The encoder has no options for single fields. So if a type has such exceptions, EncodeReply corrects the JSON afterwards.
func EncodeReply(buffer *bytes.Buffer, body any) error {
	reply := layoutOf(reflect.TypeOf(body))
	if !reply.hasExceptions {
		return writeLine(buffer, body, nilAsEmpty)
	}
	plain, err := Marshal(body)
	if err != nil {
		return err
	}
	c := corrector{in: plain, out: buffer, tokens: jsontext.NewDecoder(bytes.NewBuffer(plain), nilAsNull)}
	err = c.correct(reply.root)
	buffer.Write(plain[c.copied:])
	return err
}

// layout describes the JSON of a reply's type.
type layout struct {
	root slot
	// hasExceptions is true if nilAsEmpty would not write the right JSON for every value.
	hasExceptions bool
	// inner holds the types that have been met, so that a type may contain itself.
	inner map[reflect.Type]*innerSlots
}

// slot is a place for a value in the JSON of a type. The zero slot leaves its value as it is.
type slot struct {
	// empty replaces a null. It is "" if null is allowed here.
	empty string
	// isDate is true if the times in this place are dates.
	isDate bool
	inner  *innerSlots
}

// innerSlots holds the places inside a list, a map or a struct.
type innerSlots struct {
	items   slot
	members map[string]slot
}

// layouts holds the *layout of each type that has been a reply.
var layouts sync.Map

func layoutOf(t reflect.Type) *layout {
	if known, ok := layouts.Load(t); ok {
		return known.(*layout)
	}
	l := &layout{inner: make(map[reflect.Type]*innerSlots)}
	if t != nil {
		l.root = l.slotOf(t, t.Kind() == reflect.Pointer)
	}
	layouts.Store(t, l)
	return l
}

func (l *layout) slotOf(declared reflect.Type, mayBeNull bool) slot {
	t := Deref(declared)
	empty := emptyJSON(t)
	if t.Kind() != reflect.Struct && EncodesItself(reflect.PointerTo(t)) {
		l.noteException(empty != "" && !EncodesItself(t)) // the encoder calls the method only for some values
		return slot{}
	}
	l.noteException(t.Kind() == reflect.Interface)
	l.noteException(empty != "" && (mayBeNull || declared != t))
	if mayBeNull {
		empty = ""
	}
	return slot{empty: empty, inner: l.innerSlotsOf(t)}
}

func (l *layout) noteException(isException bool) { l.hasExceptions = l.hasExceptions || isException }

func (l *layout) innerSlotsOf(t reflect.Type) *innerSlots {
	if known := l.inner[t]; known != nil {
		return known
	}
	inner := new(innerSlots)
	l.inner[t] = inner
	switch t.Kind() {
	case reflect.Slice, reflect.Array, reflect.Map:
		inner.items = l.slotOf(t.Elem(), t.Elem().Kind() == reflect.Pointer)
	case reflect.Struct:
		inner.members = make(map[string]slot)
		for _, m := range Members(t) {
			f := m.Field
			f.Type, _ = OptionalValue(f.Type)
			s := l.slotOf(f.Type, m.MayBeNull())
			s.isDate = IsDate(f)
			inner.members[m.Name] = s
			mayHoldLists := s.empty != "" || (s.inner != nil && len(s.inner.members) > 0)
			l.noteException(s.isDate)
			l.noteException(mayHoldLists && EncodesItself(reflect.PointerTo(t))) // MarshalJSON usually keeps the members, and writes null
		}
	}
	return inner
}

// emptyJSON returns the JSON of an empty list or map, and "" for other types.
func emptyJSON(t reflect.Type) string {
	switch {
	case IsBytes(t):
		return `""`
	case t.Kind() == reflect.Slice:
		return "[]"
	case t.Kind() == reflect.Map:
		return "{}"
	}
	return ""
}

// corrector copies JSON, and changes the values whose slots ask for it.
type corrector struct {
	in     []byte
	tokens *jsontext.Decoder
	// out holds the first copied bytes of in, with their corrections.
	out    *bytes.Buffer
	copied int
}

// correct moves past the next value.
func (c *corrector) correct(s slot) error {
	kind := c.tokens.PeekKind()
	if s.inner != nil && (kind == jsontext.KindBeginArray || kind == jsontext.KindBeginObject) {
		return c.correctElements(s, kind == jsontext.KindBeginObject)
	}
	value, err := c.tokens.ReadValue()
	switch {
	case err != nil:
		return err
	case kind == jsontext.KindNull && s.empty != "":
		c.replaceLast(len(value), s.empty)
	case kind == jsontext.KindString && s.isDate && len(value) > len(`""`+time.DateOnly):
		c.replaceLast(len(value)-len(`"`+time.DateOnly), `"`)
	}
	return nil
}

// correctElements moves past a list or an object.
func (c *corrector) correctElements(s slot, isObject bool) error {
	if _, err := c.tokens.ReadToken(); err != nil {
		return err
	}
	element := s.inner.items
	element.isDate = s.isDate
	for c.tokens.PeekKind() != jsontext.KindEndArray && c.tokens.PeekKind() != jsontext.KindEndObject {
		if isObject {
			name, err := c.tokens.ReadValue()
			if err != nil {
				return err
			}
			if s.inner.members != nil {
				element = s.inner.members[string(name[1:len(name)-1])]
			}
		}
		if err := c.correct(element); err != nil {
			return err
		}
	}
	_, err := c.tokens.ReadToken()
	return err
}

// replaceLast replaces the last n bytes that have been read.
func (c *corrector) replaceLast(n int, text string) {
	end := int(c.tokens.InputOffset())
	c.out.Write(c.in[c.copied : end-n])
	c.out.WriteString(text)
	c.copied = end
}
