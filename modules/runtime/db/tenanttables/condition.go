package tenanttables

import (
	"cmp"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqltree"
	"holon/transport/runtime/tenancy"
)

// SettingFunction is PostgreSQL's function that reads a setting.
const SettingFunction = "current_setting"

// SettingOf returns the name of the setting in which policies find the tenant.
func SettingOf(name tenancy.Name) string { return "app." + string(name) }

// Setting is an expression that reads a setting, such as current_setting('app.tenant')::uuid.
type Setting struct {
	Name string `json:"name"`
	// Type is the type to which the text is cast, or empty.
	Type string `json:"type,omitempty"`
}

// ParseSetting also accepts the usual variants: with CAST, inside a SELECT, or inside NULLIF.
func ParseSetting(ns sqltree.Nodes) (s Setting, ok bool) {
	if ns.At(0).Is("SELECT") {
		result, _ := ns[1:].Cut("AS")
		return ParseSetting(result)
	}
	ns, typ := cutCast(ns)
	first, second := ns.At(1).Inner.Cut(",")
	switch {
	case len(ns) == 1 && ns[0].Is("("):
		s, ok = ParseSetting(ns[0].Inner)
	case len(ns) == 2 && ns[0].Is("NULLIF") && second.At(0).Text == "''":
		s, ok = ParseSetting(first)
	case len(ns) == 2 && ns[0].Is(SettingFunction):
		name, _ := cutCast(first)
		s.Name = strings.ToLower(name.At(0).Unquote())
		ok = len(name) == 1 && s.Name != ""
	}
	s.Type = cmp.Or(typ, s.Type)
	return s, ok
}

// cutCast removes a cast from an expression. typ is empty unless the whole expression is cast to a type without a size.
func cutCast(ns sqltree.Nodes) (value sqltree.Nodes, typ string) {
	value, name := ns.Cut("::")
	if len(ns) == 2 && ns[0].Is("CAST") {
		value, name = ns[1].Inner.Cut("AS")
	}
	if len(name) == 0 || len(name) > 1 && name.Words() != "character varying" {
		return ns, ""
	}
	return value, name.Words()
}

// Condition is the expression of a policy. It is empty unless that is true, or one comparison of a column with a setting. Its JSON is
// a stored format.
type Condition struct {
	// Column is in lower case.
	Column  string  `json:"column,omitempty"`
	Setting Setting `json:"setting,omitzero"`
	IsTrue  bool    `json:"true,omitempty"`
}

// ParseCondition reads the expression of a policy of the given table.
func ParseCondition(ns sqltree.Nodes, table string) Condition {
	ns = withoutParentheses(ns)
	if len(ns) == 1 {
		return Condition{IsTrue: ns[0].Is("true")}
	}
	left, right := ns.Cut("=")
	if _, isSetting := ParseSetting(left); isSetting {
		left, right = right, left
	}
	setting, isSetting := ParseSetting(right)
	left, cast := cutCast(left)
	left = withoutParentheses(left)
	if !isSetting || len(left) != 1 || !left[0].IsName() || cast != "" && cast != "text" {
		return Condition{}
	}
	qualifier, column := left[0].Name()
	if qualifier != "" && qualifier != table {
		return Condition{}
	}
	return Condition{Column: column, Setting: setting}
}

// ColumnsIn returns the columns that a policy's expression compares with the tenant, also beside other conditions.
func ColumnsIn(ns sqltree.Nodes, name tenancy.Name) (columns []string) {
	ns = withoutParentheses(ns)
	parts := ns.Split("AND", "OR")
	if len(parts) < 2 || ns.IsQuery() {
		if c := ParseCondition(ns, ""); c.Setting.Name == SettingOf(name) {
			return []string{c.Column}
		}
		return nil
	}
	for _, part := range parts {
		columns = append(columns, ColumnsIn(part, name)...)
	}
	return columns
}

// MayHideColumn reports whether a policy's expression may admit a row because of a tenant column that [ColumnsIn] does not find.
func MayHideColumn(ns sqltree.Nodes, name tenancy.Name) bool {
	ns = withoutParentheses(ns)
	parts := ns.Split("AND", "OR")
	if len(parts) < 2 || ns.IsQuery() {
		return ColumnsIn(ns, name) == nil && mayReadTenant(ns)
	}
	mayHide := func(part sqltree.Nodes) bool { return MayHideColumn(part, name) }
	isClear := func(part sqltree.Nodes) bool { return ColumnsIn(part, name) != nil && !mayHide(part) }
	if !ns.Has("OR") && slices.ContainsFunc(parts, isClear) { // the other parts only narrow it
		return false
	}
	return slices.ContainsFunc(parts, mayHide)
}

// neutralWords can precede a parenthesis, and know no tenant.
var neutralWords = []string{"AND", "OR", "NOT", "ANY", "ALL", "COALESCE", "now"}

// mayReadTenant reports whether an expression has a query or calls a function.
func mayReadTenant(ns sqltree.Nodes) bool {
	for i, n := range ns {
		isCall := n.IsName() && ns.At(i+1).Is("(") && !n.Is(neutralWords...)
		if isCall || mayReadTenant(n.Inner) {
			return true
		}
	}
	return ns.IsQuery()
}

func withoutParentheses(ns sqltree.Nodes) sqltree.Nodes {
	for len(ns) == 1 && ns[0].Is("(") {
		ns = ns[0].Inner
	}
	return ns
}
