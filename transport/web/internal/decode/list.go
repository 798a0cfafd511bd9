package decode

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"

	"github.com/danielgtaylor/huma/v2/validation"

	"holon/transport/web/internal/jsonbody"
)

// compileList prepares the items of a list. t is nil if they are only validated.
func (c *Compiler) compileList(n *node, t reflect.Type, m mode) (err error) {
	if t != nil && t.Kind() != reflect.Slice && t.Kind() != reflect.Array {
		return nil
	}
	n.comparesJSON = true
	if t != nil {
		n.elementSize = int(t.Elem().Size())
		n.comparesJSON = hasOneWayType(t.Elem(), make(map[reflect.Type]bool))
	}
	n.items, err = c.compilePart(t, n.schema.Items, m)
	return err
}

// hasOneWayType reports whether a type contains one that decodes itself, but has no method to encode itself.
func hasOneWayType(t reflect.Type, seen map[reflect.Type]bool) bool {
	t = jsonbody.Deref(t)
	if seen[t] {
		return false
	}
	seen[t] = true
	if jsonbody.ReadsJSON(t) || jsonbody.ReadsText(t) {
		return !jsonbody.EncodesItself(reflect.PointerTo(t))
	}
	switch t.Kind() {
	case reflect.Slice, reflect.Array, reflect.Map:
		return hasOneWayType(t.Elem(), seen)
	case reflect.Struct:
		for _, m := range jsonbody.Members(t) {
			if hasOneWayType(m.Field.Type, seen) {
				return true
			}
		}
	}
	return false
}

// list reads a JSON array into a slice or an array.
func (r *reader) list(n *node, v reflect.Value) {
	r.open()
	var unique itemSet
	count := 0
	for ; r.hasNext(); count++ {
		r.enter(step{index: count})
		if n.isFull(count, v) {
			r.skip()
			r.leave()
			continue
		}
		r.charge(n.elementSize)
		item := nextItem(v, count)
		start := r.offset()
		earlierFaults := len(r.faults.List)
		r.value(n.items, item)
		r.leave()
		if n.schema.UniqueItems && r.err == nil && len(r.faults.List) == earlierFaults {
			r.charge(unique.add(identity(n, item, r.jsonSince(start))))
		}
	}
	if v.Kind() == reflect.Slice && count == 0 {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0)) // not nil
	}
	r.checkList(n, count, unique)
}

// isFull reports whether a list cannot have an item at an index.
func (n *node) isFull(index int, v reflect.Value) bool {
	if v.Kind() == reflect.Array && index >= v.Len() {
		return true
	}
	return n.schema.MaxItems != nil && index >= *n.schema.MaxItems
}

// nextItem returns the item of a list at an index, for which it extends a slice.
func nextItem(list reflect.Value, index int) reflect.Value {
	if !list.IsValid() {
		return list
	}
	if list.Kind() == reflect.Slice {
		if index == list.Cap() {
			list.Grow(max(index, 2)) // append would copy a long list more often
		}
		list.SetLen(index + 1)
	}
	return list.Index(index)
}

func (r *reader) checkList(n *node, count int, unique itemSet) {
	s := n.schema
	if s.MinItems != nil && count < *s.MinItems {
		r.faultf(validation.MsgExpectedMinItems, *s.MinItems)
	}
	if s.MaxItems != nil && count > *s.MaxItems {
		r.faultf(validation.MsgExpectedMaxItems, *s.MaxItems)
	}
	if unique.hasRepeat {
		r.fault(validation.MsgExpectedArrayItemsUnique)
	}
}

// itemSet finds a repeated item. The zero value is empty.
type itemSet struct {
	identities map[string]struct{}
	hasRepeat  bool
}

// add returns the memory that the item takes in the set, in bytes.
func (s *itemSet) add(identity []byte) int {
	const entrySize = 40
	if s.identities == nil {
		s.identities = make(map[string]struct{})
	}
	if _, isKnown := s.identities[string(identity)]; isKnown {
		s.hasRepeat = true
	}
	s.identities[string(identity)] = struct{}{}
	return entrySize + len(identity)
}

// identity returns bytes that are the same for equal items. It prefers the decoded item, because two spellings of a UUID are one value.
func identity(n *node, item reflect.Value, sent []byte) []byte {
	if !n.comparesJSON {
		if encoded, err := json.Marshal(item.Addr().Interface(), strictJSON); err == nil {
			sent = encoded
		}
	}
	canonical := jsontext.Value(sent).Clone()
	_ = canonical.Canonicalize(jsontext.CanonicalizeRawInts(false)) // the text of a parameter stays as it is
	return canonical
}
