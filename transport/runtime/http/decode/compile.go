package decode

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/http/jsonbody"
)

// Compiler prepares the decoders of one route.
type Compiler struct {
	// Schemas resolves references.
	Schemas huma.Registry
	// IsLenient makes objects ignore the members that their schemas would refuse as unknown.
	IsLenient bool

	nodes map[nodeKey]*node
	// members lists the members that have been compiled, whose defaults can be checked only when all nodes are complete.
	members []*member
}

type nodeKey struct {
	t       reflect.Type
	schema  *huma.Schema
	mode    mode
	storage storage
}

// mode says where the values of a node come from, and where they go.
type mode uint8

const (
	fromJSON mode = iota
	// fromText ignores the method UnmarshalJSON.
	fromText
	// forMethod is for the parts of a value that package json will decode. They are only validated, and get no defaults.
	forMethod
	// asAlternative is forMethod, but refuses unknown members even on a lenient route, because they tell the alternatives apart.
	asAlternative
)

func (m mode) onlyValidates() bool { return m == forMethod || m == asAlternative }

// withoutStoring returns the mode for the parts of a value that is not stored part by part.
func (m mode) withoutStoring() mode {
	if m.onlyValidates() {
		return m
	}
	return forMethod
}

// node reads the values of one schema into one Go type.
type node struct {
	schema  *huma.Schema
	storage storage
	mode    mode
	// scratch is set if the value is validated by reading it into a throwaway struct of this type, with the node fields. Its members thus
	// have the rules of their Go types.
	scratch reflect.Type
	fields  *node
	// isDecimal is true if the value may be a JSON number or a string that holds one.
	isDecimal bool
	// layout is that of a time.
	layout string

	text    textRules
	number  numberRules
	enum    enumRules
	object  objectRules
	choices *choiceRules

	// items reads the items of a list.
	items *node
	// elementSize is the memory that an item of a list or an entry of a map takes, in bytes.
	elementSize int
}

// storage says how a node gives its Go value the value that it has read.
type storage uint8

const (
	// notStored is for a node that only validates.
	notStored storage = iota
	byKind
	// byQuotedKind reads a number or a bool from a string.
	byQuotedKind
	byUnmarshalText
	byTimeLayout
	byBase64
	// byUnmarshal validates the whole value first, and then passes it to package json.
	byUnmarshal
)

// anyValue accepts all JSON.
var anyValue = newAnyValue(0)

// decodedValue is anyValue for the JSON that is decoded into unknown types. Its size is a rough mean for an interface.
var decodedValue = newAnyValue(32)

func newAnyValue(elementSize int) *node {
	n := &node{schema: new(huma.Schema), elementSize: elementSize}
	n.items = n
	n.object.others = n
	return n
}

// JSON returns the decoder of a body. It fails if a type cannot hold the values of its schema, or if a default breaks its field's rules.
func (c *Compiler) JSON(t reflect.Type, s *huma.Schema) (*JSON, error) {
	root, err := c.compile(t, s, fromJSON)
	if err != nil {
		return nil, err
	}
	for _, m := range c.members {
		if err := m.checkDefault(); err != nil {
			return nil, err
		}
	}
	return &JSON{root}, nil
}

// compile returns the node for a type and its schema. If t is nil, the node only validates.
func (c *Compiler) compile(t reflect.Type, declared *huma.Schema, m mode) (*node, error) {
	s, err := c.resolve(declared)
	if err != nil {
		return nil, err
	}
	n := &node{schema: s, mode: m}
	if t != nil {
		t = jsonbody.Deref(t)
		n.isDecimal = t == reflect.TypeFor[json.Number]() || jsonbody.IsDecimal(t)
		if n.storage, err = storageOf(t, s, m); err != nil {
			return nil, err
		}
	}
	if n.storage != notStored && n.storage != byUnmarshal {
		return c.complete(n, t)
	}
	if described := c.Schemas.TypeFromRef(declared.Ref); described != nil && s.Type == huma.TypeObject {
		n.scratch = described
		n.fields, err = c.complete(&node{schema: s, mode: m.withoutStoring(), storage: byKind}, described)
		return n, err
	}
	return c.complete(n, t)
}

// complete gives a node its rules and its parts. It returns an equal node instead if there is one, so that a type may contain itself.
func (c *Compiler) complete(n *node, t reflect.Type) (*node, error) {
	key := nodeKey{t, n.schema, n.mode, n.storage}
	if known := c.nodes[key]; known != nil {
		return known, nil
	}
	if c.nodes == nil {
		c.nodes = make(map[nodeKey]*node)
	}
	c.nodes[key] = n
	parts, m := t, n.mode
	if n.storage != byKind {
		parts = nil
	}
	if n.storage == byUnmarshal {
		m = m.withoutStoring()
	}
	err := cmp.Or(n.compileText(), n.compileNumber(), n.compileEnum(), c.compileList(n, parts, m), c.compileObject(n, parts, m), c.compileChoices(n))
	if parts == nil && t != reflect.TypeFor[json.RawMessage]() {
		n.chargeUnknownParts()
	}
	return n, err
}

func (c *Compiler) resolve(s *huma.Schema) (*huma.Schema, error) {
	if s == nil {
		return nil, errors.New("JSON has no such values: change the type")
	}
	if s.Ref == "" {
		return s, nil
	}
	target := c.Schemas.SchemaFromRef(s.Ref)
	if target == nil {
		return nil, fmt.Errorf("the schema %s does not exist", s.Ref)
	}
	return c.resolve(target)
}

// chargeUnknownParts makes the items and entries of a value count as memory, although their Go types are not known.
func (n *node) chargeUnknownParts() {
	if n.items == anyValue {
		n.items = decodedValue
		n.elementSize = decodedValue.elementSize
	}
	if n.object.others == anyValue && n.schema.AdditionalProperties != false {
		n.object.others = decodedValue
		n.elementSize = decodedValue.elementSize
	}
}

// storageOf chooses how a type gets the values of a schema.
func storageOf(t reflect.Type, s *huma.Schema, m mode) (storage, error) {
	isText := s.Type == huma.TypeString
	switch {
	case t == reflect.TypeFor[time.Time]() && isText:
		return byTimeLayout, nil
	case m == fromText && jsonbody.ReadsText(t):
		return byUnmarshalText, nil
	case m == fromText:
		return byKindOfText(t), nil
	case t.Kind() == reflect.Interface && t.NumMethod() > 0:
		return 0, fmt.Errorf("JSON cannot fill the interface %s: use a struct", t)
	case jsonbody.ReadsJSON(t), t == reflect.TypeFor[json.Number](), t.Kind() == reflect.Interface, s.Type == "":
		return byUnmarshal, nil
	case isText && jsonbody.ReadsText(t):
		return byUnmarshalText, nil
	case isText && jsonbody.IsBytes(t):
		return byBase64, nil
	case isText && jsonbody.IsScalar(t):
		return byKindOfText(t), nil
	case t.Kind() == reflect.Struct && s.Type == huma.TypeObject && !describesMembers(s, t):
		return byUnmarshal, nil
	case slices.Contains(jsonTypesOf(t), s.Type):
		return byKind, nil
	}
	return 0, fmt.Errorf("a JSON %s cannot fill a %s: change the type, or give it the method UnmarshalText", s.Type, t)
}

func byKindOfText(t reflect.Type) storage {
	if t.Kind() == reflect.String {
		return byKind
	}
	return byQuotedKind
}

// jsonTypesOf returns the types of the JSON values that can fill a Go type without methods.
func jsonTypesOf(t reflect.Type) []string {
	switch kind := t.Kind(); {
	case kind == reflect.Bool:
		return []string{huma.TypeBoolean}
	case jsonbody.IsNumber(t):
		return []string{huma.TypeInteger, huma.TypeNumber}
	case kind == reflect.Slice, kind == reflect.Array:
		return []string{huma.TypeArray}
	case kind == reflect.Struct, kind == reflect.Map:
		return []string{huma.TypeObject}
	}
	return nil
}

// describesMembers reports whether a schema has all members that a client may send for a struct. One from the method Schema may not.
func describesMembers(s *huma.Schema, t reflect.Type) bool {
	isMissing := func(m jsonbody.Member) bool { return s.Properties[m.Name] == nil }
	return s.AdditionalProperties == false || !slices.ContainsFunc(jsonbody.Members(t), isMissing)
}

// compilePart returns the node for the items of a list or the values of a map. A schema need not describe them.
func (c *Compiler) compilePart(container reflect.Type, s *huma.Schema, m mode) (*node, error) {
	switch {
	case container != nil:
		return c.compile(container.Elem(), cmp.Or(s, anyValue.schema), m)
	case s != nil:
		return c.compile(nil, s, m)
	}
	return anyValue, nil
}
