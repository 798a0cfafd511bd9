package decode

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"

	"github.com/danielgtaylor/huma/v2/validation"
)

// compileList prepares the items of a list. t is nil if they are only validated.
func (c *Compiler) compileList(n *node, t reflect.Type, m mode) (err error) {
	if t != nil && t.Kind() != reflect.Slice && t.Kind() != reflect.Array {
		return nil
	}
	if t != nil {
		n.elementSize = int(t.Elem().Size())
	}
	n.items, err = c.compilePart(t, n.schema.Items, m)
	return err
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
		if n.schema.UniqueItems && r.isValidSince(earlierFaults) {
			r.addItem(&unique, n, item, r.jsonSince(start))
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
	// sent holds the items as canonical JSON.
	sent map[string]bool
	// decoded holds the first item with each encoding, because two spellings of a UUID are one value.
	decoded   map[string]any
	hasRepeat bool
}

// addItem adds an item of the list n to a set. sent is its JSON, or the text of a parameter.
func (r *reader) addItem(set *itemSet, n *node, item reflect.Value, sent []byte) {
	const entrySize, passes = 32, 4
	r.charge(entrySize + passes*len(sent))
	if set.sent == nil {
		set.sent = make(map[string]bool)
		set.decoded = make(map[string]any)
	}
	canonical := jsontext.Value(sent).Clone()
	_ = canonical.Canonicalize(jsontext.CanonicalizeRawInts(false)) // the text of a parameter stays as it is
	set.hasRepeat = set.hasRepeat || set.sent[string(canonical)]
	set.sent[string(canonical)] = true
	if !item.IsValid() || n.mode.onlyValidates() {
		return
	}
	value := item.Addr().Interface()
	encoded, _ := json.Marshal(value, strictJSON) // it only finds a candidate
	r.charge(len(encoded))
	if first, isKnown := set.decoded[string(encoded)]; isKnown {
		set.hasRepeat = set.hasRepeat || reflect.DeepEqual(first, value)
	} else {
		set.decoded[string(encoded)] = value
	}
}
