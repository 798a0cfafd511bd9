package decode

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"
)

// choiceRules are the keywords that combine schemas. Only a type's own method Schema declares them. Each part reads the value again.
type choiceRules struct {
	allOf, anyOf, oneOf []*node
	not                 []*node
	// discriminator names the member whose value selects one of oneOf in byDiscriminator.
	discriminator   string
	byDiscriminator map[string]*node
}

func (c *Compiler) compileChoices(n *node) (err error) {
	s := n.schema
	if s.AllOf == nil && s.AnyOf == nil && s.OneOf == nil && s.Not == nil {
		return nil
	}
	compileAll := func(schemas ...*huma.Schema) (nodes []*node) {
		for _, schema := range schemas {
			part, partErr := c.compile(nil, schema, asAlternative)
			err = cmp.Or(err, partErr)
			nodes = append(nodes, part)
		}
		return nodes
	}
	n.choices = &choiceRules{allOf: compileAll(s.AllOf...), anyOf: compileAll(s.AnyOf...), oneOf: compileAll(s.OneOf...)}
	if s.Not != nil {
		n.choices.not = compileAll(s.Not)
	}
	if s.Discriminator != nil {
		n.choices.discriminator = s.Discriminator.PropertyName
		n.choices.byDiscriminator = make(map[string]*node)
		for value, ref := range s.Discriminator.Mapping {
			n.choices.byDiscriminator[value] = compileAll(&huma.Schema{Ref: ref})[0]
		}
	}
	return err
}

func (r *reader) checkChoices(c *choiceRules, value []byte) {
	for _, part := range c.allOf {
		r.reread(part, value)
	}
	if len(c.anyOf) > 0 && r.countMatches(c.anyOf, value) == 0 {
		r.fault(validation.MsgExpectedMatchAtLeastOneSchema)
	}
	if r.countMatches(c.not, value) > 0 {
		r.fault(validation.MsgExpectedNotMatchSchema)
	}
	if len(c.oneOf) == 0 {
		return
	}
	if selected := r.discriminate(c, value); selected != nil {
		r.reread(selected, value)
		return
	}
	switch matches := r.countMatches(c.oneOf, value); {
	case matches == 0:
		r.fault(validation.MsgExpectedMatchExactlyOneSchema)
	case matches > 1:
		r.fault("expected value to match exactly one schema but matched multiple")
	}
}

// discriminate returns the alternative that an object names, or nil.
func (r *reader) discriminate(c *choiceRules, value []byte) *node {
	if len(c.byDiscriminator) == 0 {
		return nil
	}
	r.charge(len(value))
	var members map[string]jsontext.Value
	var name string
	if json.Unmarshal(value, &members) != nil || json.Unmarshal(members[c.discriminator], &name) != nil {
		return nil
	}
	return c.byDiscriminator[name]
}

// reread validates a value that has been read against another schema.
func (r *reader) reread(n *node, value []byte) {
	r.charge(len(value))
	if r.err == nil {
		r.document(n, value, reflect.Value{})
	}
}

// countMatches returns how many of the schemas a value fits.
func (r *reader) countMatches(alternatives []*node, value []byte) (matches int) {
	wasTrial := r.isTrial
	r.isTrial = true
	for _, alternative := range alternatives {
		if r.err != nil {
			break
		}
		r.reread(alternative, value)
		if r.err == nil {
			matches++
		} else if errors.Is(r.err, errEnough) {
			r.err = nil
		}
	}
	r.isTrial = wasTrial
	return matches
}
