package portable

import (
	"cmp"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
)

// value is what the translator knows about an expression or a column.
type value struct {
	valueType
	// nodes is empty for a column that the statement does not spell out.
	nodes nodes
	// name is the name of a column or result. origin is table.column for a column of a table.
	name, origin string
	// isChecked is true if the value is known to have the stored form of its type, and to be within the type's limits.
	isChecked                bool
	isNeverNull, isGenerated bool
	// dividesAsDecimal is true for a sum of bigints, which is a numeric on PostgreSQL.
	dividesAsDecimal bool
	// items has the values of a list in parentheses.
	items []value
}

// single returns the value's only node, or an empty one if the value has several, or is wrapped.
func (v value) single() *node {
	if len(v.nodes) != 1 || v.nodes[0].Before != "" {
		return &node{}
	}
	return v.nodes[0]
}

func (v value) isTime() bool {
	return v.family == familyDate || v.family == familyTimestampTZ || v.single().Is("CURRENT_DATE")
}

// isOfUnknownNumberType reports whether a value may be a floating-point number, such as the result of a function of SQLite.
func (v value) isOfUnknownNumberType() bool {
	return numberRank[v.family] == 0 && v.single().Parameter == 0 && !v.single().Is("NULL")
}

// comparisons are the connectives that can stand between two values of the same type.
var comparisons = []string{"=", "==", "<", ">", "<=", ">=", "<>", "!=", "IS", "NOT", "DISTINCT", "FROM", "IN", "BETWEEN"}

// list translates the expressions between the commas of a row, of a function's arguments or of a window. The last two may have an ORDER BY.
func (t *translator) list(ns nodes, s *scope) (values []value) {
	ns, order := ns.Cut("ORDER")
	order, frame := cutFrame(order)
	if key, _ := order.Skip("BY").Cut("ASC", "DESC", "NULLS"); frame.At(0).Is("RANGE") && len(key) == 1 && s.column(key[0]).family == familyDecimal {
		key.Wrap("CAST(", " AS NUMERIC)") // SQLite measures distances only between numbers
	}
	t.orderBy(order, nil, s)
	for _, item := range ns.Skip("DISTINCT", "ALL").Split(",") {
		values = append(values, t.expression(item, s))
	}
	return values
}

// cutFrame splits the nodes after a window's ORDER before its frame. A column may have the name of the frame's keyword.
func cutFrame(ns nodes) (order, frame nodes) {
	for i, n := range ns {
		if n.Is("ROWS", "RANGE", "GROUPS") && (ns.At(i-1).StartsOperand() || ns.At(i-1).Is("ASC", "DESC")) {
			return ns[:i], ns[i:]
		}
	}
	return ns, nil
}

// expression translates operands and the connectives between them. The result has a type only if there is no connective.
func (t *translator) expression(ns nodes, s *scope) value {
	p := operandParser{translator: t, scope: s, all: ns}
	var left *value
	var isInBetween bool
	for p.next < len(ns) {
		if p.peek().StartsOperand() {
			operand := p.operand()
			if len(operand.nodes) == len(ns) {
				return operand
			}
			if left != nil {
				t.compare(*left, operand)
			}
			left = cmp.Or(left, &operand)
			continue
		}
		previous := ns.At(p.next - 1)
		switch connective := p.take(); {
		case connective.Is("LIKE", "ILIKE") && !previous.StartsOperand() && !previous.Is("NOT"): // it is the function like
			left = nil
		case connective.Is("LIKE", "ILIKE") && left != nil && p.peek().StartsOperand():
			p.like(*left, connective)
			left = nil
		case connective.Is("AND") && isInBetween:
			isInBetween = false
		case connective.Is(comparisons...):
			isInBetween = connective.Is("BETWEEN")
		default:
			left = nil
		}
	}
	return value{nodes: ns}
}

// compare gives a literal or a parameter the type of the value that it is compared with.
func (t *translator) compare(a, b value) {
	for i, item := range b.items {
		if len(a.items) > 1 && len(item.items) <= 1 && i < len(a.items) {
			t.compare(a.items[i], item)
		} else {
			t.compare(a, item)
		}
	}
	if a.items == nil && slices.ContainsFunc(b.items, func(item value) bool { return item.family == familyDecimal }) {
		t.toDecimal(a) // IN goes by its left side alone
		return
	}
	t.align(a, b)
	t.align(b, a)
}

// align makes SQLite compare other in the way of typed.
func (t *translator) align(typed, other value) {
	isNative := typed.family == familyInteger || typed.family == familyFloat || typed.family == familyFraction
	switch {
	case other.family == familyInteger:
	case !isNative:
		t.adopt(other, typed.unlimited())
	case other.family == familyUnknown: // SQLite would find a text greater than any number
		t.adopt(other, anyNumber)
	case other.family == familyDecimal && other.origin == "" && typed.origin != "": // an index on numbers serves no other collation
		other.nodes.Wrap("CAST(", " AS NUMERIC) COLLATE BINARY")
	}
}

// like translates the rest of a LIKE into a GLOB, which heeds case. Its pattern is converted here if it is a literal.
func (p *operandParser) like(text value, operator *node) {
	start := p.next
	pattern := p.operand()
	escape := value{nodes: nodes{{Text: `'\'`}}}
	if p.peek().Is("ESCAPE") && p.all.At(p.next+1).StartsOperand() {
		p.take().Text = ","
		escape = p.operand()
	}
	if operator.Is("ILIKE") {
		text.nodes.Wrap(functionPrefix+"lower(", ")")
		pattern.nodes.Wrap(functionPrefix+"lower(", ")")
	}
	operator.Text = "GLOB"
	arguments := p.all[start:p.next]
	glob, err := likeAsGlob(pattern.single().Unquote(), escape.single().Unquote())
	if err != nil || !pattern.single().IsString() || !escape.single().IsString() {
		arguments.Wrap(functionPrefix+"glob(", ")")
		return
	}
	for _, n := range arguments {
		n.Text = ""
	}
	arguments[0].Text = sqlconn.QuoteText(glob)
}

// adopt converts a literal to a type, or has a parameter converted if its argument allows that. It reports whether v is now a literal of
// that type.
func (t *translator) adopt(v value, typ valueType) (isConverted bool) {
	n := v.single()
	if !typ.isEnforced {
		return false
	}
	if known := t.parameters[n.Parameter]; n.Parameter > 0 && (!known.isEnforced || typ.family == familyDecimal && known.target == "") {
		t.parameters[n.Parameter] = parameter{valueType: typ.unlimited()}
	}
	literal := n.Unquote()
	switch isNumeric := typ.family == familyInteger || typ.family == familyFloat; {
	case n.Is("CURRENT_TIMESTAMP") && typ.family == familyTimestampTZ: // SQLite's has only seconds
		n.Text = "(now())"
		return true
	case n.Is("CURRENT_DATE") && (typ.family == familyTimestampTZ || typ.family == familyDate):
		n.Text = currentDate
		return true
	case len(v.nodes) == 2 && v.nodes[0].Is("date") && v.nodes[0].Before == "" && (typ.family == familyTimestampTZ || typ.family == familyDate):
		v.nodes.Wrap("(", " || "+midnight+")") // SQLite's function returns only the day
		return true
	case n.IsString():
	case n.IsNumber() && (isNumeric || typ.family == familyDecimal):
		literal = n.Text
	default:
		return false
	}
	converted, err := typ.convert(literal)
	if _, isFloat := converted.(float64); err == nil && (!isFloat || typ == anyNumber) { // a column reads a float as it is written
		n.Text = literalOf(converted)
	}
	return err == nil
}

// coerce makes SQLite check and convert a value, as PostgreSQL does when it writes or casts it. column is empty for a cast.
func (t *translator) coerce(v value, typ valueType, column string) {
	n := v.single()
	switch {
	case !typ.isEnforced, n.Is("NULL"), v.isChecked && v.valueType == typ:
		return
	case t.uses[n.Parameter] == 1:
		t.parameters[n.Parameter] = parameter{typ, cmp.Or(column, "a cast")}
		return
	case typ.family == familyInteger && (v.family == familyDecimal || v.family == familyFraction):
		t.toDecimal(v)
		v.nodes.Wrap(functionPrefix+"round(", ")")
	case t.adopt(v, typ):
		return
	}
	v.nodes.Wrap(functionPrefix+"value(", ", "+sqlconn.QuoteText(typ.String())+", "+sqlconn.QuoteText(column)+")")
}

// unify returns the type of an expression that yields one of the values. It converts those that have another type.
func (t *translator) unify(values []value) valueType {
	var common valueType
	for _, v := range values {
		if common.family == familyUnknown || numberRank[v.family] > numberRank[common.family] {
			common = v.valueType
		}
	}
	if common.family == familyFraction && !slices.ContainsFunc(values, value.isOfUnknownNumberType) {
		common = anyDecimal
	}
	for _, v := range values {
		switch {
		case common.family == familyDecimal:
			t.toDecimal(v)
		case common.family == familyFloat && v.family == familyDecimal:
			v.nodes.Wrap("CAST(", " AS REAL)")
		case numberRank[common.family] == 0:
			t.adopt(v, common.unlimited())
		}
	}
	if common.family == familyUnknown && slices.ContainsFunc(values, func(v value) bool { return v.single().IsString() }) {
		common.family = familyText
	}
	return common.unlimited()
}

// numberRank orders the types of numbers. PostgreSQL converts a lower one to a higher one.
var numberRank = map[typeFamily]int{familyInteger: 1, familyFraction: 2, familyDecimal: 3, familyFloat: 4}

// toDecimal makes a value the text of a decimal, unless it is one.
func (t *translator) toDecimal(v value) {
	if v.family != familyDecimal {
		t.adopt(v, anyDecimal)
		markAsDecimal(v.nodes)
	}
}

// markAsDecimal makes SQLite compare and sort an expression like a decimal column.
func markAsDecimal(ns nodes) value {
	ns.Wrap("CAST(", " AS "+decimalType+") COLLATE "+decimalCollation)
	return value{nodes: ns, valueType: anyDecimal}
}

// isMarkedAsDecimal reports whether the translator has given any part of an expression the collation of decimals.
func isMarkedAsDecimal(ns nodes) bool {
	return slices.ContainsFunc(ns, func(n *node) bool { return strings.Contains(n.After, decimalCollation) || isMarkedAsDecimal(n.Inner) })
}

// oneOf translates an expression that yields one of the values, such as a CASE.
func (t *translator) oneOf(ns nodes, values []value) value {
	typ := t.unify(values)
	if typ.family == familyDecimal {
		return markAsDecimal(ns)
	}
	return value{nodes: ns, valueType: typ, dividesAsDecimal: slices.ContainsFunc(values, func(v value) bool { return v.dividesAsDecimal })}
}
