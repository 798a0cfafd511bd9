package decode

import (
	"encoding/json/v2"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2/validation"
)

// enumRules hold the values of enum or const.
type enumRules struct {
	// values are decoded JSON. They are nil if every value is allowed.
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
	if err := json.Unmarshal(encoded, &n.enum.values); err != nil {
		return err
	}
	for i, value := range n.enum.values {
		switch value := value.(type) {
		case []any, map[string]any:
			return fmt.Errorf("the allowed value %v is not a string, a number or a bool", value)
		case string:
			n.enum.values[i] = n.unquoteAllowed(value)
		}
	}
	return nil
}

// unquoteAllowed returns the number or the bool in an allowed text, if the node reads one.
func (n *node) unquoteAllowed(text string) any {
	if n.storage != byQuotedKind && !n.isDecimal {
		return text
	}
	if value, err := strconv.ParseFloat(text, 64); err == nil {
		return value
	}
	return text == "true"
}

func (n *node) hasEnum() bool { return n.enum.values != nil }

// checkEnum checks a string, a bool or a number.
func (r *reader) checkEnum(n *node, value any) {
	isEqual := func(allowed any) bool {
		x, isNumber := value.(number)
		limit, allowsNumber := allowed.(float64)
		if isNumber && allowsNumber {
			return x.compare(limit) == 0
		}
		return !isNumber && value == allowed
	}
	if n.hasEnum() && !slices.ContainsFunc(n.enum.values, isEqual) {
		r.fault(n.enum.message)
	}
}

// allowsNull reports whether null is among the values of a schema without a type.
func (n *node) allowsNull() bool { return !n.hasEnum() || slices.Contains(n.enum.values, nil) }
