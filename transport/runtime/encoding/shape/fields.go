// Package shape keeps a value from becoming zero when one release of a program reads what another has written. It lists the fields of a
// type (fields.go), compares two such lists or a list with a payload (diff.go), and decodes a payload only if no field is lost (read.go).
// conversions.go finds the methods that convert an earlier type.
//
// Authors only write the ConvertFrom methods that docs/change.md describes.
package shape

import (
	"crypto/sha256"
	"encoding"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/encoding/wiretype"
)

// Fields maps the path of each encoded field of a type, such as ".lines[].sku", to its kind. The path "" is the value itself. Paths are
// in lower case, because both decoders ignore case.
type Fields map[string]string

// These are the kinds of fields. The suffix optional marks a field that the encoder leaves out if it is zero. An opaque field has an
// encoding of its own, which this package cannot look into.
const (
	object   = "object"
	list     = "list"
	text     = "string"
	number   = "number"
	boolean  = "boolean"
	opaque   = "opaque"
	optional = "?"
	// These kinds look like another one in a payload, but a value of that kind may not fit them.
	dictionary = list + ":map"
	timestamp  = text + ":time"
	integer    = number + ":integer"
)

// Optional returns the paths of the fields that a payload may leave out.
func (f Fields) Optional() (paths []string) {
	for path, kind := range f {
		if strings.HasSuffix(kind, optional) {
			paths = append(paths, path)
		}
	}
	return paths
}

// Encoding says how values are encoded.
type Encoding int

// Events, timers and stored replies are JSON. Requests and replies are CBOR.
const (
	JSON = Encoding(fields.JSON)
	CBOR = Encoding(fields.CBOR)
)

// StructField is a field of a struct, with what an encoder does with it.
type StructField = fields.Field

// StructFields returns the fields that the struct t declares. Each embedded struct holds its own. The caller must not change the result.
func (e Encoding) StructFields(t reflect.Type) []StructField { return fields.Encoding(e).Declared(t) }

// fieldsCache holds the results of Encoding.FieldsOf by type.
var fieldsCache [2]sync.Map

// FieldsOf returns the fields of t. The caller must not change the result.
func (e Encoding) FieldsOf(t reflect.Type) Fields {
	cached, ok := fieldsCache[e].Load(t)
	if !ok {
		f := Fields{}
		typeWalker{encoding: e}.add(f, "", t)
		cached, _ = fieldsCache[e].LoadOrStore(t, f)
	}
	return cached.(Fields)
}

// typeWalker lists the fields of a type, and of all types inside it.
type typeWalker struct {
	encoding Encoding
	// types gets the type at each path, unless it is nil.
	types map[string]reflect.Type
	// ancestors are the enclosing types, because a stored reply, unlike a contract's type, may contain itself.
	ancestors []reflect.Type
}

func (w typeWalker) add(f Fields, path string, t reflect.Type) {
	if t.Kind() == reflect.Interface || slices.Contains(w.ancestors, t) {
		f[path] = opaque
		return
	}
	w.ancestors = append(slices.Clip(w.ancestors), t)
	if w.types != nil && w.types[path] == nil {
		w.types[path] = t
	}
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		w.add(f, path, t.Elem())
	case t == reflect.TypeFor[time.Time]():
		f[path] = timestamp
	case plain.EncodesAsText(t):
		f[path] = text
	case plain.IsProtobuf(t) && w.encoding == JSON:
		addProtobuf(f, path, reflect.New(t).Interface().(protoreflect.ProtoMessage).ProtoReflect().Descriptor(), nil)
	case plain.IsProtobuf(t), w.encoding.usesMethodsOf(t), wiretype.HoldsBytes(t):
		f[path] = opaque
	case kind == reflect.Slice, kind == reflect.Array:
		f[path] = list
		w.add(f, path+"[]", t.Elem())
	case kind == reflect.Map:
		f[path] = dictionary
		w.add(f, path+"[]", t.Elem())
	case kind == reflect.Struct:
		w.addStruct(f, path, t)
	default:
		f[path] = scalarKind(kind)
	}
}

// usesMethodsOf reports whether the encoding leaves the values of t to the methods of t.
func (e Encoding) usesMethodsOf(t reflect.Type) bool {
	if e == CBOR {
		return wiretype.IsBinary(t)
	}
	pointer := reflect.PointerTo(t)
	return fields.MarshalsJSON(pointer) || fields.UnmarshalsJSON(pointer) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func scalarKind(kind reflect.Kind) string {
	switch kind {
	case reflect.String:
		return text
	case reflect.Bool:
		return boolean
	case reflect.Float32, reflect.Float64:
		return number
	default:
		return integer
	}
}

// addStruct also lists a field that another one hides, and lets the last of them count. Databases have recorded these lists, so another
// rule would make an unchanged type look changed. [Losses] reports such fields.
func (w typeWalker) addStruct(f Fields, path string, t reflect.Type) {
	f[path] = object
	for field := range fields.Encoding(w.encoding).All(t) {
		if field.IsEmbedded() || !field.IsExported() || field.TagName() == "-" {
			continue
		}
		at := path + "." + strings.ToLower(field.DeclaredName())
		if field.IsBehindPointer {
			w.addOptional(f, at, field.Type)
			continue
		}
		w.add(f, at, field.Type)
		if strings.Contains(field.Options(), "omit") {
			f[at] += optional
		}
	}
}

// addOptional adds a field of an embedded pointer. A nil pointer leaves out the field and all fields inside it.
func (w typeWalker) addOptional(f Fields, path string, t reflect.Type) {
	w.types = nil // as in the recorded declarations: a method that is found only now would stop the start of an unchanged program
	added := Fields{}
	w.add(added, path, t)
	for inner := range added {
		f[inner] = added.kind(inner) + optional
	}
}

// addProtobuf adds the fields of a message's canonical JSON. ancestors are the enclosing messages, because a message may contain itself.
func addProtobuf(f Fields, path string, m protoreflect.MessageDescriptor, ancestors []protoreflect.MessageDescriptor) {
	if m == nil || m.ParentFile().Package() == "google.protobuf" || slices.Contains(ancestors, m) {
		f[path] = opaque
		return
	}
	f[path] = object
	for i := range m.Fields().Len() {
		field := m.Fields().Get(i)
		at := path + "." + strings.ToLower(string(field.Name()))
		message := field.Message()
		if field.IsMap() {
			message = field.MapValue().Message()
		}
		if field.IsList() || field.IsMap() {
			f[at] = list
			addProtobuf(f, at+"[]", message, append(slices.Clip(ancestors), m))
		} else {
			addProtobuf(f, at, message, append(slices.Clip(ancestors), m))
		}
		f[at] += optional
	}
}

func (f Fields) kind(path string) string { return strings.TrimSuffix(f[path], optional) }

func (f Fields) isRequired(path string) bool { return !strings.HasSuffix(f[path], optional) }

// Digest returns a short hash of the JSON of v.
func Digest(v any) string {
	data, _ := json.Marshal(v) // callers pass only maps, lists and structs of strings and numbers
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:8])
}

// Call holds the fields of a method's request and reply.
type Call struct {
	Request Fields `json:"request"`
	Reply   Fields `json:"reply"`
}

// Signature is the full name of a method and the fields of its request, as one release has them.
type Signature struct {
	Method  string `json:"method"`
	Request Fields `json:"request"`
}

// CallsOf returns the fields of all methods of a contract, by name.
func CallsOf(c contract.Contract) map[string]Call {
	calls := make(map[string]Call)
	for _, m := range c.Infos() {
		calls[m.Name] = Call{CBOR.FieldsOf(m.Req), CBOR.FieldsOf(m.Resp)}
	}
	return calls
}

// Losses returns an error that names each field of a contract which does not arrive whole, even between two nodes of one release.
func Losses(c contract.Contract) error {
	if losses := wiretype.Losses(c); losses != nil {
		return fmt.Errorf("%s; see docs/reference/calls.md#types-that-lose-data", strings.Join(losses, "; "))
	}
	return nil
}

// History is what the earlier releases of a program have left behind, as far as one database has seen them.
type History struct {
	// Removed lists the paths of the fields that a release has removed or retyped, by topic, or by method followed by " request" or " reply". A
	// path begins with [AcceptedPrefix] if an operator has accepted the loss of its values.
	Removed map[string][]string `json:"removed,omitempty"`
	// Contracts has, for each module, the digest of each version of its methods, with the Unix time in milliseconds at which that
	// version first started.
	Contracts map[string]map[string]int64 `json:"contracts,omitempty"`
}

// AcceptedPrefix marks a path in History.Removed whose values may be ignored.
const AcceptedPrefix = "!"
