package decode

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/http/jsonbody"
)

// Text decodes and validates the texts of a parameter, by the rules that apply in a body.
type Text struct {
	// list is nil if the parameter has one value.
	list *node
	item *node
}

// Text returns the decoder of a parameter. Its type is a bool, a number, a string, a type with UnmarshalText, or a list of one of these.
// timeLayout is the layout of a time, or "" if the schema's format says it.
func (c *Compiler) Text(t reflect.Type, s *huma.Schema, timeLayout string) (_ *Text, err error) {
	d := new(Text)
	item := jsonbody.ItemOf(t)
	if item != jsonbody.Deref(t) {
		d.list = &node{schema: s}
		s = cmp.Or(s.Items, anyValue.schema)
	}
	if timeLayout == "" {
		d.item, err = c.compile(item, s, fromText)
		return d, err
	}
	if item != reflect.TypeFor[time.Time]() {
		return nil, fmt.Errorf("the tag timeFormat cannot apply to %s: remove the tag, or use a time.Time", t)
	}
	d.item = &node{schema: s, mode: fromText, storage: byTimeLayout, layout: timeLayout}
	d.item.text.format.message = "invalid date/time for format " + timeLayout
	return d, d.item.compileEnum()
}

// Decode reads texts into the zero value v, and adds the ways in which they miss the schema to faults. A parameter that is no list
// has one text.
func (d *Text) Decode(texts []string, v reflect.Value, location string, faults *Faults) {
	r := newReader(location, faults, 0)
	defer r.release()
	r.isParam = true
	v = r.allocate(v)
	if d.list == nil {
		r.text(d.item, []byte(texts[0]), v)
		return
	}
	earlierFaults := len(faults.List)
	var unique itemSet
	for i, text := range texts {
		item := nextItem(v, i)
		r.text(d.item, []byte(text), r.allocate(item))
		if len(faults.List) > earlierFaults {
			return
		}
		if d.list.schema.UniqueItems {
			r.addItem(&unique, d.list, item, []byte(text))
		}
	}
	r.checkList(d.list, len(texts), unique)
}
