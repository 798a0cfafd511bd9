package jsonbody

import (
	"bytes"
	"reflect"
	"slices"
	"sync"

	"github.com/danielgtaylor/huma/v2"
)

// EncodeReply writes a response body into an empty buffer. Unlike encoding/json, it writes nil lists and maps as empty ones, because
// that is what their schemas promise. A field with the tag nullable:"true" stays null, and so does a value inside an interface.
//
// The cost is that a body with a nil list or map is copied and encoded again.
func EncodeReply(buffer *bytes.Buffer, body any) error {
	// Encoding comes first also because it refuses a cyclic value, which fillNils would follow without end.
	if err := huma.DefaultJSONFormat.Marshal(buffer, body); err != nil {
		return err
	}
	if body == nil || !bytes.Contains(buffer.Bytes(), []byte("null")) {
		return nil
	}
	filled := copyOf(reflect.ValueOf(body))
	if !fillNils(filled) {
		return nil
	}
	buffer.Reset()
	return huma.DefaultJSONFormat.Marshal(buffer, filled.Interface())
}

// fillNils replaces the nil lists and maps in a settable value with empty ones, and reports whether there were any. It copies all that
// the value refers to before it changes it, because a handler may share its reply with other requests.
func fillNils(v reflect.Value) (changed bool) {
	plan := planFor(v.Type())
	if !plan.hasLists {
		return false
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, f := range plan.fields {
			changed = f.fillNils(v, f.index) || changed
		}
	case reflect.Array:
		for i := range v.Len() {
			changed = fillNils(v.Index(i)) || changed
		}
	case reflect.Pointer:
		changed = fillPointer(v)
	case reflect.Slice:
		changed = fillSlice(v)
	case reflect.Map:
		changed = fillMap(v)
	}
	return changed
}

func fillPointer(v reflect.Value) (changed bool) {
	if v.IsNil() {
		return false
	}
	target := copyOf(v.Elem())
	v.Set(target.Addr())
	return fillNils(target)
}

func fillSlice(v reflect.Value) (changed bool) {
	if v.IsNil() {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		return true
	}
	if !planFor(v.Type().Elem()).hasLists {
		return false
	}
	v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
	for i := range v.Len() {
		changed = fillNils(v.Index(i)) || changed
	}
	return changed
}

func fillMap(v reflect.Value) (changed bool) {
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
		return true
	}
	if !planFor(v.Type().Elem()).hasLists {
		return false
	}
	filled := reflect.MakeMapWithSize(v.Type(), v.Len())
	for key, item := range v.Seq2() {
		item = copyOf(item)
		changed = fillNils(item) || changed
		filled.SetMapIndex(key, item)
	}
	v.Set(filled)
	return changed
}

// copyOf returns a settable, shallow copy of v.
func copyOf(v reflect.Value) reflect.Value {
	settable := reflect.New(v.Type()).Elem()
	settable.Set(v)
	return settable
}

// fillPlan says where the values of a type can have nil lists and maps.
type fillPlan struct {
	hasLists bool
	// fields are the fields of a struct that can have them.
	fields []fieldToFill
}

type fieldToFill struct {
	// index leads to the field through embedded structs.
	index []int
	// keepsZero is true if a zero value is left out of the object, or is declared to be sent as null.
	keepsZero bool
}

// fillNils follows an index from v, and fills the field at its end.
func (f fieldToFill) fillNils(v reflect.Value, index []int) (changed bool) {
	switch {
	case len(index) == 0:
		isKept := f.keepsZero && v.IsZero()
		return !isKept && fillNils(v)
	case v.Kind() == reflect.Struct:
		field := v.Field(index[0])
		// reflect would not set an embedded struct of an unexported type, whose exported fields are encoded all the same.
		settable := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
		return f.fillNils(settable, index[1:])
	case v.IsNil():
		return false
	default:
		v.Set(copyOf(v.Elem()).Addr())
		return f.fillNils(v.Elem(), index)
	}
}

// fillPlans holds the fillPlan of each type that has occurred in a reply.
var fillPlans sync.Map

func planFor(t reflect.Type) *fillPlan {
	if plan, ok := fillPlans.Load(t); ok {
		return plan.(*fillPlan)
	}
	plan := &fillPlan{hasLists: hasLists(t, make(map[reflect.Type]bool))}
	if t.Kind() == reflect.Struct {
		for _, m := range Members(t) {
			plan.addField(m.Field)
		}
	}
	fillPlans.Store(t, plan)
	return plan
}

// addField adds a field of the plan's struct, if it can have lists.
func (p *fillPlan) addField(f reflect.StructField) {
	omitsNil := HasOption(f, "omitempty") && f.Type.Kind() != reflect.Struct && f.Type.Kind() != reflect.Array
	keepsZero := omitsNil || HasOption(f, "omitzero") || f.Tag.Get("nullable") == "true"
	if hasLists(f.Type, make(map[reflect.Type]bool)) {
		p.fields = append(p.fields, fieldToFill{index: f.Index, keepsZero: keepsZero})
	}
}

// hasLists reports whether encoding/json can meet a list or a map in a value of the type. It skips the types in seen.
func hasLists(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || EncodesItself(reflect.PointerTo(t)) {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Slice, reflect.Map:
		return true
	case reflect.Pointer, reflect.Array:
		return hasLists(t.Elem(), seen)
	case reflect.Struct:
		return slices.ContainsFunc(Members(t), func(m Member) bool { return hasLists(m.Field.Type, seen) })
	}
	return false
}
