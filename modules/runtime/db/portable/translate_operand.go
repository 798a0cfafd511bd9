package portable

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holon/modules/runtime/db/sqlconn"
)

// operandParser translates the operands of an expression: what stands between its comparisons and logical operators.
type operandParser struct {
	*translator
	scope *scope
	all   nodes
	next  int
}

func (p *operandParser) peek() *node { return p.all.At(p.next) }

func (p *operandParser) take() *node {
	p.next++
	return p.all[p.next-1]
}

// operators lists the binary operators, from the one that binds least.
var operators = [...][]string{{"||"}, {"+", "-"}, {"*", "/", "%"}, {"->", "->>"}}

// operand reads an operand. The next node must start one.
func (p *operandParser) operand() value {
	v := p.binary(0)
	if v.family == familyText && isMarkedAsDecimal(v.nodes) { // SQLite passes a collation on to the whole expression
		v.nodes.Wrap("(", ") COLLATE BINARY")
	}
	return v
}

func (p *operandParser) binary(level int) value {
	if level == len(operators) {
		return p.unary()
	}
	start := p.next
	left := p.binary(level + 1)
	for p.peek().Is(operators[level]...) && p.all.At(p.next+1).StartsOperand() {
		operator := p.take()
		right := p.binary(level + 1)
		whole := p.all[start:p.next]
		switch {
		case operator.Is("||"):
			left = concatenation(whole, left, right)
		case operator.Is("->", "->>"):
			left = value{nodes: whole}
		default:
			left = p.arithmetic(whole, left, operator, right)
		}
	}
	return left
}

// concatenation gives || the precedence that it has on PostgreSQL. On SQLite it binds more tightly than arithmetic.
func concatenation(whole nodes, sides ...value) value {
	for _, side := range sides {
		if side.nodes.Has("+", "-", "*", "/", "%", "->", "->>") {
			side.nodes.Wrap("(", ")")
		}
	}
	return value{nodes: whole, valueType: valueType{family: familyText}}
}

// arithmetic makes SQLite compute decimals exactly, and refuse a division by zero.
func (t *translator) arithmetic(whole nodes, left value, operator *node, right value) value {
	either := func(is func(value) bool) bool { return is(left) || is(right) }
	has := func(family typeFamily) bool { return either(func(v value) bool { return v.family == family }) }
	hasUnknown := either(value.isOfUnknownNumberType)
	dividesAsDecimal := either(func(v value) bool { return v.dividesAsDecimal })
	if either(value.isTime) {
		return dateArithmetic(whole, left, operator, right)
	}
	isExact := has(familyDecimal) || !hasUnknown && (has(familyFraction) || dividesAsDecimal && operator.Is("/"))
	if isExact && !has(familyFloat) {
		t.decimalOperand(left)
		t.decimalOperand(right)
		callWithOperator("decimal", whole, operator)
		return markAsDecimal(whole)
	}
	divisor, _ := strconv.ParseFloat(right.single().Text, 64) // 0 unless it is a literal
	if operator.Is("/", "%") && divisor == 0 {
		callWithOperator("divide", whole, operator)
	}
	switch {
	case has(familyFloat):
		return value{nodes: whole, valueType: valueType{family: familyFloat}}
	case has(familyInteger) && !hasUnknown:
		wider := valueType{family: familyInteger, size: max(left.size, right.size)}
		return value{nodes: whole, valueType: wider, dividesAsDecimal: dividesAsDecimal}
	}
	return value{nodes: whole}
}

// dateArithmetic translates a date plus or minus days, and the days between two dates. SQLite would compute with the year.
func dateArithmetic(whole nodes, left value, operator *node, right value) value {
	if left.family == familyTimestampTZ || right.family == familyTimestampTZ {
		callWithOperator("interval", whole, operator)
		return value{nodes: whole}
	}
	isDifference := operator.Is("-") && (right.isTime() || right.single().IsString())
	callWithOperator("days", whole, operator)
	if isDifference {
		return value{nodes: whole, valueType: typeNamed("integer")}
	}
	return value{nodes: whole, valueType: typeNamed("date")}
}

// decimalOperand keeps all digits of a literal or an argument, and refuses an argument that is no number.
func (t *translator) decimalOperand(v value) {
	if number := v.single().Parameter; t.uses[number] == 1 {
		t.parameters[number] = parameter{anyDecimal, "an operand"}
	}
	t.adopt(v, anyDecimal)
}

// callWithOperator turns a + b into function(a, '+', b).
func callWithOperator(function string, whole nodes, operator *node) {
	operator.Text = ", '" + operator.Text + "',"
	whole.Wrap(functionPrefix+function+"(", ")")
}

// unary reads a primary with its sign and its collation.
func (p *operandParser) unary() value {
	start := p.next
	if !p.peek().Is("+", "-") || !p.all.At(start+1).StartsOperand() {
		v := p.primary()
		if p.peek().Is("COLLATE") && p.next+1 < len(p.all) {
			p.next += 2
			v.nodes = p.all[start:p.next]
		}
		return v
	}
	sign := p.take()
	v := p.unary()
	whole := p.all[start:p.next]
	switch {
	case v.family == familyFraction || v.family == familyDecimal:
		p.adopt(v, anyDecimal)
		callWithOperator("decimal", whole, sign)
		sign.Text = "0" + sign.Text
		return markAsDecimal(whole)
	case numberRank[v.family] == 0:
		return value{nodes: whole}
	}
	return value{nodes: whole, valueType: v.unlimited(), isNeverNull: v.isNeverNull}
}

// primary reads a literal, a parameter, a column, a call or a group.
func (p *operandParser) primary() value {
	start := p.next
	n := p.take()
	v := value{nodes: p.all[start:p.next]}
	switch {
	case n.Is("("):
		return p.parentheses(v.nodes)
	case n.Is("CASE"):
		return p.caseExpression(v.nodes)
	case slices.Contains(p.sharedDecimals, n.Parameter):
		return markAsDecimal(v.nodes)
	case n.IsNumber():
		v.family = familyFraction
		if _, err := strconv.ParseInt(n.Text, 10, 64); err == nil {
			v.family = familyInteger
		}
	case n.Is("TRUE", "FALSE"):
		v.valueType, v.isChecked = typeNamed("boolean"), true
	case n.IsName() && p.peek().Is("("):
		return p.call(start)
	case n.IsName():
		column := p.scope.column(n)
		column.nodes = v.nodes
		return column
	}
	return v
}

// parentheses translates a subquery, a list, or an expression in parentheses.
func (p *operandParser) parentheses(ns nodes) value {
	inner := ns[0].Inner
	if inner.IsQuery() {
		results := p.query(inner, p.scope, nil)
		if len(results) != 1 || p.all.At(p.next-2).Is("IN", "EXISTS") {
			return value{nodes: ns}
		}
		return p.oneOf(ns, results)
	}
	items := p.list(inner, p.scope)
	if len(items) != 1 || p.all.At(p.next-2).Is("IN") {
		return value{nodes: ns, items: items}
	}
	v := items[0]
	v.nodes, v.items = ns, items
	return v
}

// caseExpression translates CASE [subject] WHEN … THEN … [ELSE …] END.
func (p *operandParser) caseExpression(ns nodes) value {
	var subject value
	var results []value
	for _, part := range ns[0].Inner.Clauses("WHEN", "THEN", "ELSE") {
		switch {
		case part[0].Is("WHEN"):
			p.compare(subject, p.expression(part[1:], p.scope))
		case part[0].Is("THEN", "ELSE"):
			results = append(results, p.expression(part[1:], p.scope))
		default:
			subject = p.expression(part, p.scope)
		}
	}
	return p.oneOf(ns, results)
}

// call reads the arguments of the function whose name is at start, with its FILTER and OVER.
func (p *operandParser) call(start int) value {
	function := p.all[start]
	inner := p.take().Inner
	if function.Is("CAST") {
		return p.cast(p.all[start:p.next])
	}
	arguments := p.list(inner, p.scope)
	for p.peek().Is("FILTER", "OVER") && p.next+1 < len(p.all) {
		p.next++
		p.list(p.take().Inner, p.scope)
	}
	v := value{nodes: p.all[start:p.next]}
	var first value
	if len(arguments) > 0 {
		first = arguments[0]
	}
	isExact := first.family == familyDecimal || first.family == familyFraction
	switch {
	case function.Is("lower", "upper"):
		function.Text = functionPrefix + strings.ToLower(function.Text)
		v.family, v.isNeverNull = familyText, first.isNeverNull
	case function.Is(decimalFunctions...) && isExact:
		p.adopt(first, anyDecimal)
		function.Text = functionPrefix + strings.ToLower(function.Text)
		return markAsDecimal(v.nodes)
	case function.Is("sum", "abs") && numberRank[first.family] > 0:
		v.valueType = valueType{family: first.family, size: first.size}
		v.dividesAsDecimal = first.dividesAsDecimal || function.Is("sum") && first.family == familyInteger && first.size == 64
	case function.Is("coalesce", "ifnull", "nullif", "min", "max", "first_value", "last_value"):
		return p.oneOf(v.nodes, arguments)
	case function.Is("lag", "lead", "nth_value") && len(arguments) > 0: // the second argument is a position
		return p.oneOf(v.nodes, slices.Delete(arguments, 1, min(2, len(arguments))))
	case function.Is("count", "row_number", "rank", "dense_rank"):
		v.valueType, v.isNeverNull = typeNamed("bigint"), true
	case function.Is("avg") && numberRank[first.family] > 0:
		v.family = familyFloat
	case function.Is("date") && len(arguments) == 1 && first.isTime():
		v.valueType = typeNamed("date")
		p.adopt(v, v.valueType)
	case function.Is(functionPrefix+"value") && len(arguments) == 3:
		return p.refreshedCheck(v, arguments[1].single(), arguments[2].single().Unquote())
	case function.Is("now", "timestamptz"):
		v.valueType, v.isChecked = typeNamed("timestamptz"), true
	}
	return v
}

// refreshedCheck gives a call of holon_value from an earlier translation the type that its column has now.
func (t *translator) refreshedCheck(call value, typeName *node, origin string) value {
	table, name, _ := strings.Cut(origin, ".")
	if column, found := (source{columns: t.relation(table)}).column(name); found {
		call.valueType, call.isChecked = column.valueType, true
		typeName.Text = "''"
		if column.isEnforced {
			typeName.Text = sqlconn.QuoteText(column.String())
		}
	}
	return call
}

// cast translates CAST(x AS type). Untranslated, SQLite would cast a time to the number 2026, and any text to the integer 0. Queries
// contain casts also because sqlc needs them to infer the type of a parameter or a result.
func (p *operandParser) cast(ns nodes) value {
	operand, target := ns[1].Inner.Cut("AS")
	declared := ParseColumnType(target.Words())
	if declared.Name == decimalType { // an earlier translation has made it
		return value{nodes: ns, valueType: anyDecimal}
	}
	v := p.expression(operand, p.scope)
	typ := typeNamed(declared.String())
	result := value{nodes: ns, valueType: typ.unlimited(), isNeverNull: v.isNeverNull}
	setTarget := func(sqliteType string) {
		for _, n := range target {
			*n = node{Lead: n.Lead}
		}
		target[0].Text = sqliteType
	}
	switch {
	case typ.family == familyText && v.family == familyDate:
		ns.Wrap("substr(", ", 1, 10)")
	case typ.family == familyText && typ.size > 0:
		ns.Wrap("substr(", fmt.Sprintf(", 1, %d)", typ.size))
		setTarget("text")
	case typ.family == familyDecimal:
		p.coerce(v, typ, "")
		setTarget(decimalType)
		ns.Wrap("", " COLLATE "+decimalCollation)
	case typ.family == familyJSON:
		setTarget("blob")
	case typ.family == familyTimestampTZ, typ.family == familyDate, typ.family == familyUUID:
		p.coerce(v, typ, "")
		setTarget("text")
	case typ.family == familyInteger && v.family != familyInteger:
		p.coerce(v, declared.ofColumn(p.module.HasPostgresMigrations), "")
	case typ.family == familyBoolean:
		p.coerce(v, typ, "")
	}
	return result
}
