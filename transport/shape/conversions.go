package shape

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"holon/transport/contract"
)

// Conversions describes the methods of a type T that have the form ConvertFrom…(earlier) T.
//
// A payload does not say which type has written it, so only its fields can select a method.
type Conversions struct {
	// Ambiguous names the methods that are never called, because a value of their earlier type may look like one of T.
	Ambiguous []string
	usable    []reflect.Method
	// needFields is true if a value of an earlier type may have no field that T lacks, so that no decoder notices it.
	needFields bool
}

// conversionsCache holds the results of Encoding.ConversionsOf by type.
var conversionsCache [2]sync.Map

// ConversionsOf returns the conversions to t. The caller must not change the result.
func (e Encoding) ConversionsOf(t reflect.Type) *Conversions {
	if cached, ok := conversionsCache[e].Load(t); ok {
		return cached.(*Conversions)
	}
	c, receiver := new(Conversions), t
	if t.Kind() != reflect.Pointer {
		receiver = reflect.PointerTo(t)
	}
	for m := range receiver.Methods() {
		if !strings.HasPrefix(m.Name, "ConvertFrom") || m.Type.NumIn() != 2 || m.Type.NumOut() != 1 || m.Type.Out(0) != t {
			continue
		}
		if contract.ValidatePlain("", t) == nil && contract.ValidatePlain("", m.Type.In(1)) != nil { // no contract ever had it
			continue
		}
		if earlier := e.FieldsOf(m.Type.In(1)); e.canTellApart(earlier, t) {
			c.usable = append(c.usable, m)
			c.needFields = c.needFields || !isAnyWrittenWith("", Compare(earlier, e.FieldsOf(t)).Unread, earlier)
		} else {
			c.Ambiguous = append(c.Ambiguous, m.Name)
		}
	}
	conversionsCache[e].Store(t, c)
	return c
}

// canTellApart reports whether the payloads of an earlier type differ from those of t. They do not if 3.0 euros become 3 cents under
// the same name, unless another field gives them away.
func (e Encoding) canTellApart(earlier Fields, t reflect.Type) bool {
	current := e.FieldsOf(t)
	d := Compare(earlier, current)
	for _, path := range d.Retyped {
		if e.decodesKind(t, earlier, path) && !isAnyWrittenWith(path, d.Unread, earlier) && !isAnyWrittenWith(path, d.Absent, current) {
			return false
		}
	}
	return !d.IsAddition() || d.Absent != nil
}

// isAnyWrittenWith reports whether a payload that has a value at path always has one of the candidates, which are paths of f.
func isAnyWrittenWith(path string, candidates []string, f Fields) bool {
	return slices.ContainsFunc(candidates, func(candidate string) bool {
		parent, _ := parentOf(candidate)
		return strings.HasPrefix(path+".", parent+".") && !strings.HasSuffix(f[candidate], optional)
	})
}

// decodesKind reports whether t accepts a value of the writer's kind at path, as a decimal accepts a number. JSON is tried for calls too,
// because replies are stored in it.
func (e Encoding) decodesKind(t reflect.Type, writer Fields, path string) bool {
	sample := map[string]any{object: struct{}{}, dictionary: struct{}{}, list: []any{}, text: "0", timestamp: time.Time{}, number: 0, integer: 0, boolean: true}[writer.kind(path)]
	for path != "" {
		if parent, isField := parentOf(path); isField {
			sample, path = map[string]any{path[len(parent)+1:]: sample}, parent
		} else if path = strings.TrimSuffix(path, "[]"); writer.kind(path) == dictionary {
			return true // a made-up key may be what the decoder refuses
		} else {
			sample = []any{sample}
		}
	}
	inJSON, _ := json.Marshal(sample) // neither encoder fails for these values
	inCBOR, _ := cbor.Marshal(sample)
	return json.Unmarshal(inJSON, reflect.New(t).Interface()) == nil || e == CBOR && cbor.Unmarshal(inCBOR, reflect.New(t).Interface()) == nil
}

// EarlierTypes returns the types that can be converted.
func (c *Conversions) EarlierTypes() (types []reflect.Type) {
	for _, convert := range c.usable {
		types = append(types, convert.Type.In(1))
	}
	return types
}

// Converts reports whether a ConvertFrom method of t reads all fields of a writer.
func (e Encoding) Converts(t reflect.Type, writer Fields) bool {
	return slices.ContainsFunc(e.ConversionsOf(t).EarlierTypes(), func(earlier reflect.Type) bool { return e.FieldsOf(earlier).ReadsAll(writer) })
}
