package decode

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"

	"holon/transport/runtime/http/jsonbody"
)

// objectRules are the compiled rules for an object.
type objectRules struct {
	// members are in the order of the struct's fields, in which most clients send them.
	members []*member
	// indexes has the index of each member by its name.
	indexes map[string]int
	// others reads the members that the schema does not name. It is nil if they are refused.
	others *node
	// keys reads the names of a map's entries.
	keys *node
}

const repeatedMember = "the member is repeated"

// compileObject prepares the members of a struct or the entries of a map. t is nil if they are only validated.
func (c *Compiler) compileObject(n *node, t reflect.Type, m mode) (err error) {
	var mapType, structType reflect.Type
	switch {
	case t == nil:
	case t.Kind() == reflect.Struct:
		structType = t
	case t.Kind() == reflect.Map:
		mapType = t
		n.elementSize = 2 * int(t.Key().Size()+t.Elem().Size()) // a map has empty slots
		if n.object.keys, err = c.compileKey(t.Key()); err != nil {
			return err
		}
	default:
		return nil
	}
	others, _ := n.schema.AdditionalProperties.(*huma.Schema)
	switch {
	case n.schema.AdditionalProperties != false:
		n.object.others, err = c.compilePart(mapType, others, m)
	case c.IsLenient && m != asAlternative:
		n.object.others = anyValue
	}
	if err != nil {
		return err
	}
	return c.compileMembers(n, structType, mapType, m)
}

func (c *Compiler) compileKey(t reflect.Type) (*node, error) {
	isInteger := jsonbody.IsNumber(t) && t.Kind() < reflect.Float32
	if t.Kind() != reflect.String && !isInteger && !jsonbody.ReadsText(t) {
		return nil, fmt.Errorf("a %s cannot be the key of a map: use a string, an integer or a type with UnmarshalText", t)
	}
	return c.compile(t, anyValue.schema, fromText)
}

// compileMembers prepares the members that a schema names. At most one of structType and mapType is set.
func (c *Compiler) compileMembers(n *node, structType, mapType reflect.Type, m mode) error {
	s := n.schema
	n.object.indexes = make(map[string]int)
	add := func(compiled *member) {
		compiled.isRequired = compiled.isRequired && slices.Contains(s.Required, compiled.name)
		n.object.indexes[compiled.name] = len(n.object.members)
		n.object.members = append(n.object.members, compiled)
	}
	if structType != nil {
		for _, declared := range jsonbody.Members(structType) {
			if s.Properties[declared.Name] == nil {
				continue
			}
			compiled, err := c.compileField(declared, s.Properties[declared.Name], m)
			if err != nil {
				return fmt.Errorf("field %s of %s: %w", declared.Field.Name, declared.Owner, err)
			}
			add(compiled)
		}
	}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(s.Properties)), s.Required) {
		if _, isKnown := n.object.indexes[name]; isKnown {
			continue
		}
		value, err := c.compilePart(mapType, s.Properties[name], m)
		if err != nil {
			return err
		}
		add(&member{name: name, node: value, isRequired: !value.schema.ReadOnly})
	}
	return nil
}

// object reads a JSON object into a struct or a map.
func (r *reader) object(n *node, v reflect.Value) {
	r.open()
	r.charge(n.elementSize) // for the map itself
	if v.Kind() == reflect.Map {
		v.Set(reflect.MakeMap(v.Type()))
	}
	first := len(r.presences)
	r.presences = append(r.presences, make([]presence, len(n.object.members))...)
	count := 0
	for next := 0; r.hasNext(); {
		name := r.name()
		if r.err != nil {
			break
		}
		r.enter(step{name: name})
		index, isMember := n.object.find(name, next)
		switch {
		case !isMember:
			count += r.other(n, name, v)
		case r.presences[first+index] != absent:
			r.skip()
			r.fault(repeatedMember)
		default:
			sent := r.member(n, n.object.members[index], v) // may move r.presences
			r.presences[first+index] = sent
			next = index + 1
		}
		r.leave()
	}
	r.finishObject(n, r.presences[first:], count, v)
	r.presences = r.presences[:first]
}

// name reads the name of a member.
func (r *reader) name() []byte {
	literal := r.literal()
	if r.err != nil {
		return nil
	}
	return unquote(literal)
}

// find returns the index of a member. It tries the expected one first.
func (o *objectRules) find(name []byte, expected int) (int, bool) {
	if expected < len(o.members) && o.members[expected].name == string(name) {
		return expected, true
	}
	index, ok := o.indexes[string(name)]
	return index, ok
}

// other reads a member that the schema does not name, and returns 1 if the Go value gets it.
func (r *reader) other(n *node, name []byte, v reflect.Value) int {
	isAlias := func(m *member) bool { return bytes.EqualFold([]byte(m.name), name) }
	isForMethod := !v.IsValid() || n.mode.onlyValidates()
	switch others := n.object.others; {
	case others == nil, isForMethod && slices.ContainsFunc(n.object.members, isAlias): // UnmarshalJSON may ignore the case of names
		r.skip()
		r.fault(validation.MsgUnexpectedProperty)
		return 0
	case n.schema.AdditionalProperties == false:
		r.skip()
		return 0
	case v.Kind() == reflect.Map:
		r.entry(n, others, name, v)
	default:
		r.charge(n.elementSize)
		r.value(others, reflect.Value{})
	}
	return 1
}

// entry reads a member into a map.
func (r *reader) entry(n, values *node, name []byte, v reflect.Value) {
	if limit := n.schema.MaxProperties; limit != nil && v.Len() >= *limit {
		r.skip()
		return
	}
	r.charge(n.elementSize)
	earlierFaults := len(r.faults.List)
	key := reflect.New(v.Type().Key()).Elem()
	r.text(n.object.keys, name, key)
	if len(r.faults.List) == earlierFaults && v.MapIndex(key).IsValid() {
		r.fault(repeatedMember)
	}
	value := reflect.New(v.Type().Elem()).Elem()
	r.value(values, value)
	v.SetMapIndex(key, value)
}

// finishObject applies the defaults and the rules for the object as a whole. count is the number of its other members.
func (r *reader) finishObject(n *node, presences []presence, count int, v reflect.Value) {
	if r.err != nil {
		return
	}
	for i, m := range n.object.members {
		switch presences[i] {
		case absent:
			if m.isRequired {
				r.faultf(validation.MsgExpectedRequiredProperty, m.name)
			}
			r.fillDefault(m, v)
		case ignoredNull:
			r.fillDefault(m, v)
		case storedNull:
			count++
		case given:
			count++
			r.checkDependents(n, m, presences)
		}
	}
	if limit := n.schema.MinProperties; limit != nil && count < *limit {
		r.faultf(validation.MsgExpectedMinProperties, *limit)
	}
	if limit := n.schema.MaxProperties; limit != nil && count > *limit {
		r.faultf(validation.MsgExpectedMaxProperties, *limit)
	}
}

func (r *reader) checkDependents(n *node, m *member, presences []presence) {
	if len(n.schema.DependentRequired) == 0 {
		return
	}
	for _, name := range n.schema.DependentRequired[m.name] {
		if index, ok := n.object.indexes[name]; !ok || presences[index] != given {
			r.faultf(validation.MsgExpectedDependentRequiredProperty, name, m.name)
		}
	}
}
