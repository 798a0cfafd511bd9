package portable

import (
	"regexp"
	"strconv"
	"strings"

	"holon/modules/runtime/db/sqlscan"
)

// node is a part of a statement: a keyword, a name with its qualifiers, a literal, an operator, or a group. A group reaches from "(" to
// ")", or from CASE to END. The translator edits the nodes in place, and leaves all other text as it is.
type node struct {
	// lead is the space and the comments before text.
	lead, text string
	// inner and closer belong to a group. closer is nil if the group is not closed.
	inner  nodes
	closer *node
	// parameter is the number of a positional parameter, or 0.
	parameter int
	// before and after are the SQL that the translator has put around the node.
	before, after string
	// alias keeps the name of a result that is only this column, if the node is wrapped.
	alias string
}

// nodes are neighbors in a statement or a group.
type nodes []*node

const (
	namePattern   = `(?:[A-Za-z_[:^ascii:]][\w$[:^ascii:]]*|"(?:[^"]|"")*"|\[[^\]]+\]|` + "`[^`]*`)"
	numberPattern = `(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?`
)

var (
	// compoundPattern matches the texts that package sqlscan splits into several tokens.
	compoundPattern = regexp.MustCompile(`^(?:` + numberPattern + `|[xX]'[^']*'|(?:` + namePattern + `\.)+(?:` + namePattern + `|\*)|[:@]\w+|\[[^\]]+\]|` +
		`->>?|\|\||[<>!=]=|<>|<<|>>)`)
	nameStartPattern = regexp.MustCompile(`^` + namePattern)
	namePartPattern  = regexp.MustCompile(namePattern + `|\*`)
	wholeNumber      = regexp.MustCompile(`^-?` + numberPattern + `$`)
)

// parse returns the nodes of a statement, and the text after the last. It accepts any text, and leaves syntax errors to SQLite.
func parse(sql string) (statement nodes, trail string) {
	open := nodes{{}}
	var end, lastParameter int
	for at, text := range sqlscan.Tokens(sql) {
		if at < end {
			continue
		}
		n := &node{lead: sql[end:at], text: text}
		if mayContinue(sql[at+len(text):]) {
			n.text = max(text, compoundPattern.FindString(sql[at:])) // one is the beginning of the other
		}
		end = at + len(n.text)
		if text[0] == '?' || text[0] == '$' {
			n.parameter, _ = strconv.Atoi(text[1:]) // 0 for a name
			if text == "?" {
				n.parameter = lastParameter + 1
			}
			lastParameter = max(lastParameter, n.parameter)
		}
		group := open[len(open)-1]
		if group.is("(") && n.is(")") || group.is("CASE") && n.is("END") {
			group.closer = n
			open = open[:len(open)-1]
			continue
		}
		if n.isNumber() && n.lead == "" && group.inner.endsWithSign() {
			group.inner[len(group.inner)-1].text += n.text
			continue
		}
		group.inner = append(group.inner, n)
		if n.is("(", "CASE") {
			open = append(open, n)
		}
	}
	return open[0].inner, sql[end:]
}

// endsWithSign reports whether the last node is a minus that follows no operand.
func (ns nodes) endsWithSign() bool {
	previous := ns.at(len(ns) - 2)
	followsOperand := startsOperand(previous) && !previous.is("+", "-", "SELECT", "HAVING", "DEFAULT", "RETURNING")
	return ns.at(len(ns)-1).is("-") && !followsOperand
}

// mayContinue reports whether the text after a token can belong to the token's node. It saves most tokens the regular expression.
func mayContinue(rest string) bool {
	return rest != "" && !strings.ContainsRune(" \t\n,()", rune(rest[0]))
}

// is reports whether the node is one of the keywords or symbols. A group is "(" or CASE.
func (n *node) is(keywords ...string) bool { return sqlscan.IsOneOf(n.text, keywords...) }

func (n *node) isName() bool {
	return nameStartPattern.MatchString(n.text) && !strings.HasSuffix(n.text, "'")
}
func (n *node) isNumber() bool {
	return n.text != "" && n.text[0] <= '9' && wholeNumber.MatchString(n.text)
}
func (n *node) isString() bool {
	return len(n.text) > 1 && n.text[0] == '\'' && strings.HasSuffix(n.text, "'")
}

// name returns the last two parts of a name such as main.notes.title, in lower case and without quotes.
func (n *node) name() (qualifier, name string) {
	if !strings.ContainsAny(n.text, ".\"`['") {
		return "", strings.ToLower(n.text)
	}
	if n.isString() { // SQLite takes a string for a name where it expects one
		return "", strings.ToLower(unquote(n))
	}
	for _, part := range namePartPattern.FindAllString(n.text, -1) {
		qualifier = name
		name = strings.ToLower(sqlscan.Name(part))
		if part[0] == '[' {
			name = name[1 : len(name)-1]
		}
	}
	return qualifier, name
}

// at returns the node at index i, or an empty one.
func (ns nodes) at(i int) *node {
	if i < 0 || i >= len(ns) {
		return &node{}
	}
	return ns[i]
}

// nameAt returns the name at index i, without its qualifier.
func (ns nodes) nameAt(i int) string {
	_, name := ns.at(i).name()
	return name
}

// from returns the nodes from index i on. It returns none if i is -1.
func (ns nodes) from(i int) nodes {
	if i < 0 {
		return nil
	}
	return ns[min(i, len(ns)):]
}

// index returns the position of the first of the keywords, or -1. It ignores the FROM of IS DISTINCT FROM.
func (ns nodes) index(keywords ...string) int {
	for i, n := range ns {
		if n.is(keywords...) && (!n.is("FROM") || !ns.at(i-1).is("DISTINCT")) {
			return i
		}
	}
	return -1
}

func (ns nodes) has(keywords ...string) bool { return ns.index(keywords...) >= 0 }

// skip removes the leading nodes that are among the keywords.
func (ns nodes) skip(keywords ...string) nodes {
	for ns.at(0).is(keywords...) {
		ns = ns[1:]
	}
	return ns
}

// cut returns the nodes before and after the first of the keywords. Without one, all nodes are before.
func (ns nodes) cut(keywords ...string) (before, after nodes) {
	if i := ns.index(keywords...); i >= 0 {
		return ns[:i], ns[i+1:]
	}
	return ns, nil
}

// split returns the nodes between the separators. It omits empty parts.
func (ns nodes) split(separators ...string) (parts []nodes) {
	for len(ns) > 0 {
		var part nodes
		if part, ns = ns.cut(separators...); len(part) > 0 {
			parts = append(parts, part)
		}
	}
	return parts
}

// clauses splits the nodes before each of the keywords.
func (ns nodes) clauses(keywords ...string) (parts []nodes) {
	for len(ns) > 0 {
		rest, _ := ns[1:].cut(keywords...)
		parts = append(parts, ns[:1+len(rest)])
		ns = ns[1+len(rest):]
	}
	return parts
}

// indexOfPair returns the position of the first of two keywords that follow each other, or -1.
func (ns nodes) indexOfPair(first, second string) int {
	for i, n := range ns {
		if n.is(first) && ns.at(i+1).is(second) {
			return i
		}
	}
	return -1
}

// names returns the first name of each item of a list.
func (ns nodes) names() (names []string) {
	for _, item := range ns.split(",") {
		names = append(names, item.nameAt(0))
	}
	return names
}

// isQuery reports whether the nodes are a subquery, and not an expression or a list.
func (ns nodes) isQuery() bool { return ns.at(0).is("SELECT", "WITH", "VALUES") }

// wrap puts SQL around the nodes, and around all that was put there before.
func (ns nodes) wrap(before, after string) {
	if len(ns) > 0 {
		ns[0].before = before + ns[0].before
		if len(ns) > 1 {
			ns[len(ns)-1].alias = "" // the SQL goes around a whole query, which ends with this result
		}
		ns[len(ns)-1].after += after
	}
}

// words returns the SQL of the nodes without their comments.
func (ns nodes) words() string { return strings.Join(sqlscan.WordsOf(ns.String()), " ") }

// String returns the SQL of the nodes, with their edits.
func (ns nodes) String() string { return string(ns.appendTo(nil)) }

func (ns nodes) appendTo(sql []byte) []byte {
	for _, n := range ns {
		sql = append(sql, n.lead...)
		sql = appendApart(sql, n.before)
		sql = appendApart(sql, n.text)
		sql = n.inner.appendTo(sql)
		if n.closer != nil {
			sql = appendApart(append(sql, n.closer.lead...), n.closer.text)
		}
		sql = append(sql, n.after...)
		if n.alias != "" && n.before != "" {
			sql = append(sql, " AS "+n.alias...)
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

// countParameters adds how often each positional parameter occurs to counts.
func (ns nodes) countParameters(counts map[int]int) {
	for _, n := range ns {
		if n.parameter > 0 {
			counts[n.parameter]++
		}
		n.inner.countParameters(counts)
	}
}
