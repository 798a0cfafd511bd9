package flow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/status"
)

// valueType is what a replay needs to know about the type of a recorded value.
type valueType struct {
	isRecordable bool
	// optional lists the fields that a value may leave out, and digest is a hash of all fields.
	optional []string
	digest   string
}

// valueTypes has the *valueType of each reflect.Type.
var valueTypes sync.Map

func valueTypeOf(t reflect.Type) *valueType {
	if known, ok := valueTypes.Load(t); ok {
		return known.(*valueType)
	}
	fields := shape.JSON.FieldsOf(t)
	v := &valueType{isRecordable: findLosses("value", t) == nil, optional: fields.Optional(), digest: shape.Digest(fields)}
	valueTypes.Store(t, v)
	return v
}

// CheckType returns an error if a value of type t would not come back whole from the database. The value is the given part, such as
// "input", of the named flow or step.
func CheckType(t reflect.Type, part, name string) error {
	if valueTypeOf(t).isRecordable {
		return nil
	}
	return findLosses("the "+part+" of "+name, t)
}

func findLosses(subject string, t reflect.Type) error {
	if err := plain.Validate(subject, t); err != nil {
		return err
	}
	return shape.Losses(contract.Contract{Topics: []contract.AnyTopic{valueTopic{Name: subject, Event: t}}})
}

// valueTopic stands for a recorded value, which is encoded as an event is.
type valueTopic contract.TopicInfo

func (t valueTopic) Info() contract.TopicInfo { return contract.TopicInfo(t) }

func encode(value any) (json.RawMessage, error) {
	data, err := payload.Marshal(value)
	if len(data) > model.MaxPayload {
		return nil, status.New(status.TooLarge, "", "a flow cannot record a value of %d bytes, which is over 256 KiB: record only its ID", len(data))
	}
	return data, err
}

// decode reads a value that another release may have recorded. No release declares these types, so each optional field counts as one that
// may have been renamed. ignored names the fields that have a value, and that the type lacks. It is nil if there are none.
func decode(data []byte, to any) (ignored, err error) {
	origin := shape.Origin{Removed: valueTypeOf(reflect.TypeOf(to).Elem()).optional, NeedsAllFields: true}
	ignored = payload.Read(data, to, origin)
	if ignored == nil {
		return nil, nil
	}
	origin.NeedsAllFields = false
	if err := payload.Read(data, to, origin); err != nil {
		return nil, err
	}
	if again, err := encode(to); err == nil && bytes.Equal(again, data) { // a method of the type has read those fields
		return nil, nil
	}
	return ignored, nil
}

// arguments are those of a step. They are zero for some steps that an earlier release of holon has recorded.
type arguments struct {
	Value json.RawMessage `json:"value"`
	// Fields is the valueType.digest of their type.
	Fields string `json:"fields"`
}

// difference returns where two calls of a step differ, or "". It never shows a value, which may be a secret. If a release has added or
// removed fields, only the others count.
func (a arguments) difference(other arguments) string {
	if a.Value == nil || other.Value == nil || bytes.Equal(a.Value, other.Value) {
		return ""
	}
	return firstDifference("args", treeOf(a.Value), treeOf(other.Value), a.Fields != other.Fields)
}

func treeOf(data []byte) (tree any) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	_ = decoder.Decode(&tree) // encode has written it
	return tree
}

// firstDifference returns the path at which two JSON values differ, or "". If onlyCommon is true, it skips the members that one lacks.
func firstDifference(path string, a, b any, onlyCommon bool) (found string) {
	switch a := a.(type) {
	case map[string]any:
		b, isObject := b.(map[string]any)
		if !isObject {
			return path
		}
		members := maps.Clone(a)
		maps.Copy(members, b)
		for _, name := range slices.Sorted(maps.Keys(members)) {
			_, isInA := a[name]
			_, isInB := b[name]
			if isInA == isInB || !onlyCommon {
				found = cmp.Or(found, firstDifference(path+"."+name, a[name], b[name], onlyCommon))
			}
		}
	case []any:
		b, isList := b.([]any)
		if !isList || len(a) != len(b) {
			return path
		}
		for i := range a {
			found = cmp.Or(found, firstDifference(fmt.Sprintf("%s[%d]", path, i), a[i], b[i], onlyCommon))
		}
	default:
		if a != b {
			return path
		}
	}
	return found
}
