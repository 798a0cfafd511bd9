// Package sqltree groups the tokens of an SQLite statement by its parentheses, so that its text can be edited in place. Package portable
// translates statements with it, and package rowsecurity adds the tenant's filter to them.
package sqltree

import (
	"regexp"
	"strconv"
	"strings"

	"holon/modules/runtime/db/sqlscan"
)

// Node is a part of a statement: a keyword, a name with its qualifiers, a literal, an operator, or a group. A group reaches from "(" to
// ")", or from CASE to END. An edit of a node leaves all other text as it is.
type Node struct {
	// Lead is the space and the comments before Text.
	Lead, Text string
	// Inner and Closer belong to a group. Closer is nil if the group is not closed.
	Inner  Nodes
	Closer *Node
	// Parameter is the number of a positional parameter, or 0.
	Parameter int
	// Before and After are the SQL that has been put around the node.
	Before, After string
	// Alias keeps the name of a result that is only this column, if the node is wrapped.
	Alias string
}

// Nodes are neighbors in a statement or a group.
type Nodes []*Node

const (
	namePattern   = `(?:[A-Za-z_[:^ascii:]][\w$[:^ascii:]]*|"(?:[^"]|"")*"|\[[^\]]+\]|` + "`[^`]*`)"
	numberPattern = `(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?`
)

var (
	// compoundPattern matches the texts that package sqlscan splits into several tokens.
	compoundPattern = regexp.MustCompile(`^(?:` + numberPattern + `|[xX]'[^']*'|(?:` + namePattern + `\.)+(?:` + namePattern + `|\*)|[:@]\w+|` +
		`->>?|\|\||[<>!=]=|<>|<<|>>)`)
	nameStartPattern = regexp.MustCompile(`^` + namePattern)
	namePartPattern  = regexp.MustCompile(namePattern + `|\*`)
	wholeNumber      = regexp.MustCompile(`^-?` + numberPattern + `$`)
)

// Parse returns the nodes of a statement, and the text after the last. It accepts any text, and leaves syntax errors to SQLite.
func Parse(sql string) (statement Nodes, trail string) {
	open := Nodes{{}}
	var end, lastParameter int
	for at, text := range sqlscan.SQLiteTokens(sql) {
		if at < end {
			continue
		}
		n := &Node{Lead: sql[end:at], Text: text}
		if mayContinue(sql[at+len(text):]) {
			n.Text = max(text, compoundPattern.FindString(sql[at:])) // one is the beginning of the other
		}
		end = at + len(n.Text)
		if text[0] == '?' || text[0] == '$' {
			n.Parameter, _ = strconv.Atoi(text[1:]) // 0 for a name
			if text == "?" {
				n.Parameter = lastParameter + 1
			}
			lastParameter = max(lastParameter, n.Parameter)
		}
		group := open[len(open)-1]
		if group.Is("(") && n.Is(")") || group.Is("CASE") && n.Is("END") {
			group.Closer = n
			open = open[:len(open)-1]
			continue
		}
		if n.IsNumber() && n.Lead == "" && group.Inner.endsWithSign() {
			group.Inner[len(group.Inner)-1].Text += n.Text
			continue
		}
		group.Inner = append(group.Inner, n)
		if n.Is("(", "CASE") {
			open = append(open, n)
		}
	}
	return open[0].Inner, sql[end:]
}

// connectives are the keywords and symbols that stand between or before the operands of an expression.
var connectives = []string{
	"AND", "OR", "NOT", "IN", "IS", "ISNULL", "NOTNULL", "LIKE", "ILIKE", "GLOB", "REGEXP", "ESCAPE", "BETWEEN", "EXISTS",
	"WHEN", "THEN", "ELSE", "DISTINCT", "FROM", "ALL", "AS", "BY", "ON", "WHERE", "ASC", "DESC",
	",", "=", "==", "<", ">", "<=", ">=", "<>", "!=", "*", "/", "%", "||", "->", "->>", "&", "|", "<<", ">>", "~", "::", ";", ")",
}

// StartsOperand reports whether the node can be the beginning of an operand.
func (n *Node) StartsOperand() bool { return n.Text != "" && !n.Is(connectives...) }

// endsWithSign reports whether the last node is a minus that follows no operand.
func (ns Nodes) endsWithSign() bool {
	previous := ns.At(len(ns) - 2)
	followsOperand := previous.StartsOperand() && !previous.Is("+", "-", "SELECT", "HAVING", "DEFAULT", "RETURNING")
	return ns.At(len(ns)-1).Is("-") && !followsOperand
}

// mayContinue reports whether the text after a token can belong to the token's node. It saves most tokens the regular expression.
func mayContinue(rest string) bool {
	return rest != "" && !strings.ContainsRune(" \t\n,()", rune(rest[0]))
}

// Is reports whether the node is one of the keywords or symbols. A group is "(" or CASE.
func (n *Node) Is(keywords ...string) bool { return sqlscan.IsOneOf(n.Text, keywords...) }

func (n *Node) IsName() bool {
	return nameStartPattern.MatchString(n.Text) && !strings.HasSuffix(n.Text, "'")
}
func (n *Node) IsNumber() bool {
	return n.Text != "" && n.Text[0] <= '9' && wholeNumber.MatchString(n.Text)
}
func (n *Node) IsString() bool {
	return len(n.Text) > 1 && n.Text[0] == '\'' && strings.HasSuffix(n.Text, "'")
}

// Unquote returns the text of a string, or "" if the node is none.
func (n *Node) Unquote() string {
	if !n.IsString() {
		return ""
	}
	return strings.ReplaceAll(n.Text[1:len(n.Text)-1], "''", "'")
}

// Name returns the last two parts of a name such as main.notes.title, in lower case and without quotes.
func (n *Node) Name() (qualifier, name string) {
	if !strings.ContainsAny(n.Text, ".\"`['") {
		return "", sqlscan.Fold(n.Text)
	}
	if n.IsString() { // SQLite takes a string for a name where it expects one
		return "", sqlscan.Fold(n.Unquote())
	}
	for _, part := range namePartPattern.FindAllString(n.Text, -1) {
		qualifier = name
		name = sqlscan.Fold(sqlscan.Name(part))
		if part[0] == '[' {
			name = name[1 : len(name)-1]
		}
	}
	return qualifier, name
}

// At returns the node at index i, or an empty one.
func (ns Nodes) At(i int) *Node {
	if i < 0 || i >= len(ns) {
		return &Node{}
	}
	return ns[i]
}

// NameAt returns the name at index i, without its qualifier.
func (ns Nodes) NameAt(i int) string {
	_, name := ns.At(i).Name()
	return name
}

// From returns the nodes from index i on. It returns none if i is -1.
func (ns Nodes) From(i int) Nodes {
	if i < 0 {
		return nil
	}
	return ns[min(i, len(ns)):]
}

// Index returns the position of the first of the keywords, or -1. It ignores the FROM of IS DISTINCT FROM.
func (ns Nodes) Index(keywords ...string) int {
	for i, n := range ns {
		if n.Is(keywords...) && (!n.Is("FROM") || !ns.At(i-1).Is("DISTINCT")) {
			return i
		}
	}
	return -1
}

func (ns Nodes) Has(keywords ...string) bool { return ns.Index(keywords...) >= 0 }

// Skip removes the leading nodes that are among the keywords.
func (ns Nodes) Skip(keywords ...string) Nodes {
	for ns.At(0).Is(keywords...) {
		ns = ns[1:]
	}
	return ns
}

// Cut returns the nodes before and after the first of the keywords. Without one, all nodes are before.
func (ns Nodes) Cut(keywords ...string) (before, after Nodes) {
	if i := ns.Index(keywords...); i >= 0 {
		return ns[:i], ns[i+1:]
	}
	return ns, nil
}

// Split returns the nodes between the separators. It omits empty parts.
func (ns Nodes) Split(separators ...string) (parts []Nodes) {
	for len(ns) > 0 {
		var part Nodes
		if part, ns = ns.Cut(separators...); len(part) > 0 {
			parts = append(parts, part)
		}
	}
	return parts
}

// Clauses splits the nodes before each of the keywords.
func (ns Nodes) Clauses(keywords ...string) (parts []Nodes) {
	for len(ns) > 0 {
		rest, _ := ns[1:].Cut(keywords...)
		parts = append(parts, ns[:1+len(rest)])
		ns = ns[1+len(rest):]
	}
	return parts
}

// IndexOfPair returns the position of the first of two keywords that follow each other, or -1.
func (ns Nodes) IndexOfPair(first, second string) int {
	for i, n := range ns {
		if n.Is(first) && ns.At(i+1).Is(second) {
			return i
		}
	}
	return -1
}

// Names returns the first name of each item of a list.
func (ns Nodes) Names() (names []string) {
	for _, item := range ns.Split(",") {
		names = append(names, item.NameAt(0))
	}
	return names
}

// IsQuery reports whether the nodes are a subquery, and not an expression or a list.
func (ns Nodes) IsQuery() bool { return ns.At(0).Is("SELECT", "WITH", "VALUES") }

// Wrap puts SQL around the nodes, and around all that was put there before.
func (ns Nodes) Wrap(before, after string) {
	if len(ns) > 0 {
		ns[0].Before = before + ns[0].Before
		if len(ns) > 1 {
			ns[len(ns)-1].Alias = "" // the SQL goes around a whole query, which ends with this result
		}
		ns[len(ns)-1].After += after
	}
}

// Replace puts SQL in place of the nodes. It keeps their comments and line breaks, so that errors name the lines of the author's file.
func (ns Nodes) Replace(sql string) {
	for _, n := range ns {
		n.Text = sql
		sql = ""
		n.Inner.Replace("")
		if n.Closer != nil {
			n.Closer.Text = ""
		}
	}
}

// Words returns the SQL of the nodes without their comments.
func (ns Nodes) Words() string { return strings.Join(sqlscan.WordsOf(ns.String()), " ") }

// String returns the SQL of the nodes, with their edits.
func (ns Nodes) String() string { return string(ns.appendTo(nil)) }

func (ns Nodes) appendTo(sql []byte) []byte {
	for _, n := range ns {
		sql = append(sql, n.Lead...)
		sql = appendApart(sql, n.Before)
		sql = appendApart(sql, n.Text)
		sql = n.Inner.appendTo(sql)
		if n.Closer != nil {
			sql = appendApart(append(sql, n.Closer.Lead...), n.Closer.Text)
		}
		sql = append(sql, n.After...)
		if n.Alias != "" && n.Before != "" {
			sql = append(sql, " AS "+n.Alias...)
		}
	}
	return sql
}

// appendApart keeps a word from joining the one before it, as an edit of SELECT-x would make it.
func appendApart(sql []byte, text string) []byte {
	isLetter := func(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }
	if len(sql) > 0 && text != "" && isLetter(sql[len(sql)-1]) && isLetter(text[0]) {
		sql = append(sql, ' ')
	}
	return append(sql, text...)
}

// CountParameters adds how often each positional parameter occurs to counts.
func (ns Nodes) CountParameters(counts map[int]int) {
	for _, n := range ns {
		if n.Parameter > 0 {
			counts[n.Parameter]++
		}
		n.Inner.CountParameters(counts)
	}
}
