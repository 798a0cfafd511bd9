package decode

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2/validation"
)

// enumRules hold the values of enum or const.
type enumRules struct {
	// values come from allowedValue. They are nil if every value is allowed.
	values  []any
	message string
}

// compileEnum gives the allowed values the form in which checkEnum gets a value.
func (n *node) compileEnum() error {
	s := n.schema
	declared := s.Enum
	switch {
	case s.Const != nil:
		declared = []any{s.Const}
		n.enum.message = fmt.Sprintf(validation.MsgExpectedConst, s.Const)
	case len(declared) > 0:
		texts := make([]string, len(declared))
		for i, value := range declared {
			texts[i] = fmt.Sprint(value)
		}
		n.enum.message = fmt.Sprintf(validation.MsgExpectedOneOf, strings.Join(texts, ", "))
	default:
		return nil
	}
	encoded, err := json.Marshal(declared, strictJSON) // the method Schema may list values of any Go type
	if err != nil {
		return err
	}
	var values []jsontext.Value
	if err := json.Unmarshal(encoded, &values); err != nil {
		return err
	}
	for _, value := range values {
		if kind := value.Kind(); kind == jsontext.KindBeginArray || kind == jsontext.KindBeginObject {
			return fmt.Errorf("the allowed value %s is not a string, a number or a bool", value)
		}
		n.enum.values = append(n.enum.values, n.allowedValue(value))
	}
	return nil
}

// allowedValue returns nil, a bool, a number or a string. If the node reads numbers or bools from strings, it does so here too.
func (n *node) allowedValue(literal jsontext.Value) any {
	text := []byte(literal)
	if literal.Kind() == jsontext.KindString {
		text = unquote(literal)
		if n.storage != byQuotedKind && !n.isDecimal {
			return string(text)
		}
	}
	switch {
	case literal.Kind() == jsontext.KindNull:
		return nil
	case isNumeral(text):
		return parseNumber(text)
	}
	return string(text) == "true"
}

func (n *node) hasEnum() bool { return n.enum.values != nil }

// checkEnum checks a string, a bool or a number.
func (r *reader) checkEnum(n *node, value any) {
	isEqual := func(allowed any) bool {
		x, isNumber := value.(number)
		limit, allowsNumber := allowed.(number)
		if isNumber && allowsNumber {
			return x.compare(limit) == 0
		}
		return !isNumber && !allowsNumber && value == allowed
	}
	if n.hasEnum() && !slices.ContainsFunc(n.enum.values, isEqual) {
		r.fault(n.enum.message)
	}
}

// allowsNull reports whether null is among the values of a schema without a type.
func (n *node) allowsNull() bool {
	return !n.hasEnum() || slices.ContainsFunc(n.enum.values, func(allowed any) bool { return allowed == nil })
}
