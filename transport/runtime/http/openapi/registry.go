package openapi

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/http/jsonbody"
)

// Schemas describes the types of an API. A type can need one schema in requests and another in replies. Huma's own registry has one for
// both, and knows nothing of nil pointers, of methods such as UnmarshalJSON, or of the rules of encoding/json for embedded structs.
type Schemas struct {
	Requests *RequestSchemas
	Replies  *ReplySchemas
}

// NewSchemas returns empty registries. propose returns the name that a struct gets unless another type has it. Its hint stands for the
// name of an anonymous struct.
func NewSchemas(propose func(t reflect.Type, hint string) string) Schemas {
	shared := &names{propose: propose, types: make(map[string]reflect.Type)}
	return Schemas{&RequestSchemas{newRegistry(SchemaPrefix, shared)}, &ReplySchemas{newRegistry(replyPrefix, shared)}}
}

// names gives a struct the same name in requests and in replies.
type names struct {
	propose func(reflect.Type, string) string
	types   map[string]reflect.Type
}

// of returns the name of a struct. If another type has the proposed name, it appends a number.
func (n *names) of(t reflect.Type, hint string) string {
	proposed := n.propose(t, hint)
	name := proposed
	for number := 2; n.types[name] != nil && n.types[name] != t; number++ {
		name = proposed + strconv.Itoa(number)
	}
	n.types[name] = t
	return name
}

// registry holds the named schemas of requests or of replies. It has the methods of huma.Registry except Schema, so that huma can apply
// the tags of fields, and so that a type's own method Schema can describe other types.
type registry struct {
	prefix  string
	names   *names
	structs map[string]*huma.Schema
	aliases map[reflect.Type]reflect.Type
}

func newRegistry(prefix string, n *names) registry {
	return registry{prefix: prefix, names: n, structs: make(map[string]*huma.Schema), aliases: make(map[reflect.Type]reflect.Type)}
}

// SchemaFromRef returns the schema that a reference points to, or nil.
func (r *registry) SchemaFromRef(ref string) *huma.Schema { return r.structs[nameOf(ref)] }

// TypeFromRef returns the struct that a reference describes, or nil.
func (r *registry) TypeFromRef(ref string) reflect.Type { return r.names.types[nameOf(ref)] }

// Map returns the schemas of structs by their names.
func (r *registry) Map() map[string]*huma.Schema { return r.structs }

// RegisterTypeAlias gives t the schema of alias.
func (r *registry) RegisterTypeAlias(t, alias reflect.Type) { r.aliases[t] = alias }

// unalias returns the type whose schema t has.
func (r *registry) unalias(t reflect.Type) reflect.Type {
	if alias := r.aliases[jsonbody.Deref(t)]; alias != nil {
		return alias
	}
	return t
}

// describer is a registry for one direction.
type describer interface {
	huma.Registry
	addMembers(s *huma.Schema, t reflect.Type)
}

// structRef describes a struct once, and returns a reference to its schema.
func (r *registry) structRef(d describer, t reflect.Type, hint string) *huma.Schema {
	name := r.names.of(t, hint)
	if r.structs[name] == nil {
		s := newObject(t)
		r.structs[name] = s // before its members, which may refer to it
		d.addMembers(s, t)
		if transformer, ok := reflect.New(t).Interface().(huma.SchemaTransformer); ok {
			r.structs[name] = transformer.TransformSchema(d, s)
		}
		r.structs[name].PrecomputeMessages()
	}
	return &huma.Schema{Ref: r.prefix + name}
}

// follow returns the schema that s refers to, unless the caller of huma.Registry.Schema allows a reference.
func (r *registry) follow(s *huma.Schema, allowRef bool) *huma.Schema {
	if s == nil || s.Ref == "" || allowRef {
		return s
	}
	return r.SchemaFromRef(s.Ref)
}

// newObject returns the schema of a struct without its members. As in huma, the tags of a field named _ concern the whole struct.
func newObject(t reflect.Type) *huma.Schema {
	blank, _ := t.FieldByName("_")
	s := &huma.Schema{
		Type:                 huma.TypeObject,
		Nullable:             blank.Tag.Get("nullable") == "true",
		AdditionalProperties: blank.Tag.Get("additionalProperties") == "true",
		Properties:           make(map[string]*huma.Schema),
		DependentRequired:    make(map[string][]string),
	}
	members := jsonbody.Members(t)
	for _, m := range members {
		for name := range strings.FieldsFuncSeq(m.Field.Tag.Get("dependentRequired"), func(r rune) bool { return r == ',' }) {
			if !slices.ContainsFunc(members, func(other jsonbody.Member) bool { return other.Name == name }) {
				panic(fmt.Errorf("field %s of %s: the tag dependentRequired names %q, which is no member", m.Field.Name, t, name))
			}
			s.DependentRequired[m.Name] = append(s.DependentRequired[m.Name], name)
		}
	}
	return s
}

// hintFor names the anonymous struct of a member.
func hintFor(m jsonbody.Member) string { return m.Owner.Name() + m.Field.Name + "Struct" }

// orNull returns a schema that also accepts null.
func orNull(s *huma.Schema) *huma.Schema {
	switch {
	case s.Ref != "", len(slices.Concat(s.OneOf, s.AnyOf, s.AllOf)) > 0:
		return &huma.Schema{AnyOf: []*huma.Schema{s, {Type: huma.TypeNull}}, Description: s.Description}
	case s.Type == "":
		return s
	}
	nullable := *s
	nullable.Nullable = true
	return &nullable
}
