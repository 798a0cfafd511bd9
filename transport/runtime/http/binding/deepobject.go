package binding

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/decode"
)

// deepObject is a struct or a map in the query, as in ?filter[state]=open. Each of its members is read like a parameter.
type deepObject struct {
	// members are those of a struct, with their keys as names.
	members []*param
	// entries reads the values of a map. It is nil for a struct.
	entries *param
}

// completeDeepObject prepares a parameter with the option deepObject.
func (b *builder) completeDeepObject(p *param) error {
	t := parsedType(p.field.Type)
	p.deep = new(deepObject)
	p.isRequired = p.needsValue()
	p.schema = &huma.Schema{Type: huma.TypeObject, Description: p.field.Tag.Get("doc"), Properties: make(map[string]*huma.Schema)}
	switch {
	case t != p.field.Type:
	case t.Kind() == reflect.Struct:
		return b.addDeepMembers(p)
	case t.Kind() == reflect.Map && t.Key().Kind() == reflect.String:
		p.schema = b.schemas.Field(p.field, "")
		p.deep.entries = &param{in: p.in, isExploded: p.isExploded, field: reflect.StructField{Type: t.Elem()}}
		if t.Elem() == reflect.TypeFor[any]() {
			p.deep.entries.field.Type = reflect.TypeFor[string]()
		}
		return b.completeParam(p.deep.entries)
	}
	return errors.New("a deepObject is a struct, or a map with strings as keys")
}

func (b *builder) addDeepMembers(p *param) error {
	for _, f := range fields.JSON.Declared(p.field.Type) {
		if !f.IsExported() || f.Tag.Get("json") == "-" {
			continue
		}
		member := &param{in: p.in, name: cmp.Or(f.TagName(), strings.ToLower(f.Name)), isExploded: p.isExploded, field: f.StructField}
		if err := b.completeParam(member); err != nil {
			return fmt.Errorf("its field %s: %w", f.Name, err)
		}
		if !strings.Contains(f.Options(), "omit") && f.Tag.Get("required") != "false" && member.defaults == nil {
			member.isRequired = true
		}
		if member.isRequired {
			p.schema.Required = append(p.schema.Required, member.name)
		}
		p.schema.Properties[member.name] = member.schema
		p.deep.members = append(p.deep.members, member)
	}
	return nil
}

// reads reports whether a name in the query is a member of the object.
func (d *deepObject) reads(object, name string) bool {
	key, ok := keyIn(name, object)
	return ok && (d.entries != nil || slices.ContainsFunc(d.members, func(m *param) bool { return m.name == key }))
}

// readDeepObject fills a zero struct or map. Its members get their defaults only if the client sends one of them.
func (p *param) readDeepObject(s *sent, field reflect.Value, faults *decode.Faults) {
	keys := s.keysOf(p.name)
	if len(keys) == 0 {
		p.readTexts(nil, field, p.location, faults)
		return
	}
	readMember := func(member *param, key string, into reflect.Value) {
		member.readTexts(s.texts(member, p.name+"["+key+"]"), into, p.location+"."+decode.ShortName(key), faults)
	}
	for _, member := range p.deep.members {
		readMember(member, member.name, field.FieldByIndex(member.field.Index))
	}
	if p.deep.entries == nil {
		return
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return strings.Join(s.texts(p.deep.entries, p.name+"["+key+"]"), "") == "" })
	p.checkKeys(keys, faults)
	field.Set(reflect.MakeMap(field.Type()))
	for _, key := range keys {
		value := reflect.New(p.deep.entries.field.Type).Elem()
		readMember(p.deep.entries, key, value)
		field.SetMapIndex(reflect.ValueOf(key).Convert(field.Type().Key()), value)
	}
}

func (p *param) checkKeys(keys []string, faults *decode.Faults) {
	switch s := p.schema; {
	case slices.ContainsFunc(keys, isBadText):
		faults.Add(p.location, badTextMessage)
	case s.MinProperties != nil && len(keys) < *s.MinProperties:
		faults.Add(p.location, fmt.Sprintf(validation.MsgExpectedMinProperties, *s.MinProperties))
	case s.MaxProperties != nil && len(keys) > *s.MaxProperties:
		faults.Add(p.location, fmt.Sprintf(validation.MsgExpectedMaxProperties, *s.MaxProperties))
	}
}
