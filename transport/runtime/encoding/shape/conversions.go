package shape

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"holon/transport/runtime/encoding/plain"
)

// Conversions describes the methods of a type T that have the form ConvertFrom…(earlier) T.
//
// A payload does not say which type has written it, so only its fields can select a method.
type Conversions struct {
	// States has each method that is meant as a conversion, by a path such as ".ConvertFromV1" or ".lines[].ConvertFromV1".
	States map[string]ConversionState
	usable []reflect.Method
	// needFields is true if a value of an earlier type may have no field that T lacks, so that no decoder notices it.
	needFields bool
}

// ConversionState says whether a ConvertFrom method is ever called. Releases store it.
type ConversionState string

// Only a Usable method is called. An Ambiguous one takes a type whose values may look like those of another form. A Misplaced one has
// another signature, or belongs to the type of a field.
const (
	Usable    ConversionState = "usable"
	Ambiguous ConversionState = "ambiguous"
	Misplaced ConversionState = "misplaced"
)

// conversionsCache holds the results of Encoding.ConversionsOf by type.
var conversionsCache [2]sync.Map

// ConversionsOf returns the conversions to t. The caller must not change the result.
func (e Encoding) ConversionsOf(t reflect.Type) *Conversions {
	if cached, ok := conversionsCache[e].Load(t); ok {
		return cached.(*Conversions)
	}
	c := &Conversions{States: make(map[string]ConversionState)}
	w := typeWalker{encoding: e, types: make(map[string]reflect.Type)}
	w.add(Fields{}, "", t)
	for path, inner := range w.types {
		for _, m := range conversionMethods(inner) {
			state := Misplaced
			if path == "" && isConversionTo(t, m) {
				state = c.add(e, m)
			}
			c.States[path+"."+m.Name] = state
		}
	}
	conversionsCache[e].Store(t, c)
	return c
}

// conversionMethods returns the methods of t, or of a pointer to it, whose signature or version shows that they are meant as conversions.
func conversionMethods(t reflect.Type) (found []reflect.Method) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == reflect.TypeFor[time.Time]() { // every start would list its many methods many times
		return nil
	}
	pointer := reflect.PointerTo(t)
	for m := range pointer.Methods() {
		form, ok := strings.CutPrefix(m.Name, "ConvertFrom")
		if !ok {
			continue
		}
		namesVersion := strings.HasPrefix(form, "V")
		if namesVersion || isConversionTo(t, m) || isConversionTo(pointer, m) {
			found = append(found, m)
		}
	}
	return found
}

// isConversionTo checks a method's signature. The earlier form of a contract's type must be plain too.
func isConversionTo(t reflect.Type, m reflect.Method) bool {
	if m.Type.NumIn() != 2 || m.Type.NumOut() != 1 || m.Type.Out(0) != t {
		return false
	}
	return isPlain(m.Type.In(1)) || !isPlain(t)
}

func isPlain(t reflect.Type) bool { return plain.Validate("", t) == nil }

func convert(m reflect.Method, earlier reflect.Value) reflect.Value {
	return m.Func.Call([]reflect.Value{reflect.New(m.Type.In(0).Elem()), earlier})[0]
}

// add adds a method to the usable ones, unless it is ambiguous.
func (c *Conversions) add(e Encoding, m reflect.Method) ConversionState {
	earlier := m.Type.In(1)
	t := m.Type.Out(0)
	looksAlike := func(other reflect.Type) bool {
		return !e.canDistinguish(earlier, other) && !e.canDistinguish(other, earlier)
	}
	d := Compare(e.FieldsOf(earlier), e.FieldsOf(t))
	mayShowNoChange := d.Absent == nil && !slices.ContainsFunc(slices.Concat(d.Unread, d.Retyped), e.FieldsOf(earlier).isRequired)
	if !e.canDistinguish(earlier, t) || slices.ContainsFunc(c.EarlierTypes(), looksAlike) {
		return Ambiguous
	}
	if mayShowNoChange && fillsNewField(m) {
		return Ambiguous
	}
	c.usable = append(c.usable, m)
	c.needFields = c.needFields || !isAnyWrittenWith("", d.Unread, e.FieldsOf(earlier))
	return Usable
}

// fillsNewField reports whether a conversion of the zero value sets a field that the earlier type lacks, as one from Disabled to Enabled does.
func fillsNewField(m reflect.Method) bool {
	defer func() { _ = recover() }() // the method need not cope with a zero value
	var d Diff
	var tree any
	if data, err := json.Marshal(convert(m, reflect.Zero(m.Type.In(1))).Interface()); err == nil && json.Unmarshal(data, &tree) == nil {
		d.addValue("", tree, JSON.FieldsOf(m.Type.In(1)))
	}
	return d.Unread != nil
}

// canDistinguish reports whether the payloads of an earlier type differ from those of t. They do not if 3.0 euros become 3 cents under
// the same name, unless another field gives them away.
func (e Encoding) canDistinguish(earlier, t reflect.Type) bool {
	before := e.FieldsOf(earlier)
	after := e.FieldsOf(t)
	d := Compare(before, after)
	for _, path := range d.Retyped {
		if e.decodesKind(t, before, path) && !isAnyWrittenWith(path, d.Unread, before) && !isAnyWrittenWith(path, d.Absent, after) {
			return false
		}
	}
	return !d.IsAddition() || d.Absent != nil
}

// isAnyWrittenWith reports whether a payload that has a value at path always has one of the candidates, which are paths of f.
func isAnyWrittenWith(path string, candidates []string, f Fields) bool {
	return slices.ContainsFunc(candidates, func(candidate string) bool {
		parent, _ := parentOf(candidate)
		return strings.HasPrefix(path+".", parent+".") && f.isRequired(candidate)
	})
}

// decodesKind reports whether t accepts a value of the writer's kind at path, as a decimal accepts a number. JSON is tried for calls too,
// because replies are stored in it.
func (e Encoding) decodesKind(t reflect.Type, writer Fields, path string) bool {
	sample, ok := samplePayload(writer, path)
	if !ok {
		return true // a made-up key may be what the decoder refuses
	}
	inJSON, _ := json.Marshal(sample) // neither encoder fails for these values
	if json.Unmarshal(inJSON, reflect.New(t).Interface()) == nil {
		return true
	}
	inCBOR, _ := cbor.Marshal(sample)
	return e == CBOR && cbor.Unmarshal(inCBOR, reflect.New(t).Interface()) == nil
}

var sampleByKind = map[string]any{
	object: struct{}{}, dictionary: struct{}{}, list: []any{}, text: "0", timestamp: time.Time{}, number: 0, integer: 0, boolean: true,
}

// samplePayload returns a payload that has only a value of the writer's kind at path. ok is false if the path leads through a map.
func samplePayload(writer Fields, path string) (sample any, ok bool) {
	sample = sampleByKind[writer.kind(path)]
	for path != "" {
		if parent, isField := parentOf(path); isField {
			sample = map[string]any{path[len(parent)+1:]: sample}
			path = parent
			continue
		}
		path = strings.TrimSuffix(path, "[]")
		if writer.kind(path) == dictionary {
			return nil, false
		}
		sample = []any{sample}
	}
	return sample, true
}

// EarlierTypes returns the types that can be converted.
func (c *Conversions) EarlierTypes() (types []reflect.Type) {
	for _, m := range c.usable {
		types = append(types, m.Type.In(1))
	}
	return types
}

// Converts reports whether a ConvertFrom method of t reads all fields of a writer.
func (e Encoding) Converts(t reflect.Type, writer Fields) bool {
	return slices.ContainsFunc(e.ConversionsOf(t).EarlierTypes(), func(earlier reflect.Type) bool { return e.FieldsOf(earlier).ReadsAll(writer) })
}
