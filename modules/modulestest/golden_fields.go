package modulestest

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/encoding/shape"
)

// rendering collects the lines of a golden file. The fields of an embedded struct count as those of the outer struct.
type rendering struct {
	lines []string
}

// fieldPlace describes where a value lies in a request, a reply or an event.
type fieldPlace struct {
	path string
	// options ends each line with the options in the tags of the enclosing fields.
	options string
}

// field returns the place of a field of the struct at p.
func (p fieldPlace) field(f shape.StructField) fieldPlace {
	p.path += "." + f.DeclaredName()
	if f.Options() != "" {
		p.options = " (" + f.Options() + ")" + p.options
	}
	return p
}

func (p fieldPlace) followedBy(suffix string) fieldPlace {
	p.path += suffix
	return p
}

func (r *rendering) addLeaf(at fieldPlace, encoding string) {
	r.lines = append(r.lines, at.path+": "+encoding+at.options)
}

func (r *rendering) addType(at fieldPlace, t reflect.Type) {
	switch {
	case t == reflect.TypeFor[time.Time]():
		r.addLeaf(at, "time")
	case plain.EncodesAsText(t):
		r.addLeaf(at, "text")
	case plain.IsProtobuf(t):
		r.addProtobuf(at, reflect.New(t).Interface().(protoreflect.ProtoMessage).ProtoReflect().Descriptor(), nil)
	case t.Kind() == reflect.Struct:
		r.addFields(at, shape.JSON.StructFields(t))
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		r.addLeaf(at, "bytes")
	case t.Kind() == reflect.Slice:
		r.addType(at.followedBy("[]"), t.Elem())
	case t.Kind() == reflect.Map:
		r.addType(at.followedBy("{"+mapKeyKind(t.Key())+"}"), t.Elem())
	case t.Kind() == reflect.Pointer:
		r.addType(at.followedBy("?"), t.Elem())
	default:
		r.addLeaf(at, t.Kind().String())
	}
}

func (r *rendering) addFields(at fieldPlace, fields []shape.StructField) {
	for _, f := range fields {
		switch {
		case f.IsGroup():
			r.addFields(at, f.Promoted)
		case !f.IsHidden(): // a hidden field is not sent, because another has the same name
			r.addType(at.field(f), f.Type)
		}
	}
}

// addProtobuf adds one line for each field of a protobuf message and of the messages in it. ancestors are the enclosing messages,
// because a message may contain itself.
func (r *rendering) addProtobuf(at fieldPlace, message protoreflect.MessageDescriptor, ancestors []protoreflect.MessageDescriptor) {
	if slices.Contains(ancestors, message) {
		return
	}
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		field := at.followedBy("." + string(f.Name()))
		r.addLeaf(field, fmt.Sprintf("protobuf field %d, %v %v", f.Number(), f.Cardinality(), f.Kind()))
		if f.Message() != nil {
			r.addProtobuf(field, f.Message(), append(slices.Clip(ancestors), message))
		}
	}
}

// mapKeyKind returns how map keys of type t are encoded. For string keys it returns "".
func mapKeyKind(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.String:
		return ""
	case zero.CanInt(), zero.CanUint():
		return t.Kind().String()
	default:
		return "text"
	}
}
