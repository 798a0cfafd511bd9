package loader

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// configFile holds the text of a configuration file, and parses it into YAML nodes.
type configFile struct {
	path  string
	text  string
	lines []string
	// anchoredNodes is the set of YAML values that have an anchor (&name). It is filled when the file is parsed.
	anchoredNodes map[ast.Node]bool
}

func newConfigFile(path, text string) *configFile {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSuffix(line, "\r")
	}
	return &configFile{path: path, text: text, lines: lines, anchoredNodes: map[ast.Node]bool{}}
}

// parse parses the file as one YAML document, and resolves its aliases. The result is nil for an empty document.
func (f *configFile) parse() (ast.Node, *Error) {
	if e := f.checkCharacters(); e != nil {
		return nil, e
	}
	if len(f.lines) > maxFileLines {
		return nil, &Error{Origin: f.originAt(0, 0), Message: fmt.Sprintf("the file has more than %d lines", maxFileLines)}
	}
	file, err := parseYAMLWithoutPanic(strings.ReplaceAll(f.text, "\r\n", "\n"))
	switch syntax, isSyntax := errors.AsType[*yaml.SyntaxError](err); {
	case isSyntax:
		return nil, f.errorAt(syntax.Token, "this is not valid YAML: "+firstLine(strings.ReplaceAll(syntax.Message, "\t", `\t`)))
	case err != nil:
		return nil, &Error{Origin: f.originAt(0, 0), Message: firstLine(err.Error())}
	}
	var body ast.Node
	for _, doc := range file.Docs {
		switch {
		case doc.Body == nil:
		case doc.Body.Type() == ast.DirectiveType:
			return nil, f.errorAt(doc.Body.GetToken(), "YAML directives are not supported")
		case body != nil:
			return nil, f.errorAt(doc.Start, "the file has several YAML documents, but only one is allowed")
		default:
			body = doc.Body
		}
	}
	a := aliasResolver{file: f, anchors: map[string]anchorValue{}}
	body = a.resolve(body)
	return body, a.err
}

// checkCharacters rejects control characters before the parser sees them.
func (f *configFile) checkCharacters() *Error {
	line, column := 1, 1
	for i, r := range f.text {
		switch {
		case r == '\n':
			line, column = line+1, 0
		case r == '\r' && strings.HasPrefix(f.text[i+1:], "\n"), r == '\t':
		case unicode.IsControl(r):
			return &Error{Origin: f.originAt(line, column), Message: fmt.Sprintf("the control character %U is not allowed", r)}
		}
		column++
	}
	return nil
}

// parseYAMLWithoutPanic parses text, and turns a panic of the parser into an error. A bad file must not crash the process.
func parseYAMLWithoutPanic(text string) (file *ast.File, err error) {
	defer func() {
		if r := recover(); r != nil {
			file, err = nil, fmt.Errorf("this is not valid YAML: the parser failed: %v", r)
		}
	}()
	tokens := lexer.Tokenize(text)
	if err := checkYAMLSizeLimits(tokens); err != nil {
		return nil, err
	}
	// Allow duplicate keys here. fileDecoder rejects them later, with an error that shows both positions.
	return parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
}

// originAt returns the Origin of a position in the file.
func (f *configFile) originAt(line, column int) Origin {
	return Origin{Layer: FromFile, Name: f.path, Line: line, Column: column}
}

// tokenOrigin returns the position of a YAML token in the file. parentLine is the line of the parent key, or 0.
func (f *configFile) tokenOrigin(tk *token.Token, parentLine int) Origin {
	o := f.originAt(0, 0)
	if tk != nil && tk.Position != nil {
		o = f.originAt(tk.Position.Line, tk.Position.Column)
	}
	o.parentLine = parentLine
	return o
}

// errorAt returns an error at the position of a token.
func (f *configFile) errorAt(tk *token.Token, message string) *Error {
	return &Error{Origin: f.tokenOrigin(tk, 0), Message: message}
}

// These limits keep a huge file from taking too long to parse. Real files stay far below them: thousands of routes parse in about a
// second. A mapping's length and the nesting depth have their own limits, because the parser's time is quadratic in both.
const (
	maxFileLines   = 100_000
	maxTokens      = 500_000 // comments not counted
	maxMappingKeys = 5_000   // in one mapping
	maxDepth       = 100
)

// yamlNestingLevel is a YAML mapping or list that checkYAMLSizeLimits has entered and not yet left. flow is true if it is written in brackets
// or braces. Otherwise column is the indentation of its keys.
type yamlNestingLevel struct {
	column, keys int
	flow         bool
}

// checkYAMLSizeLimits rejects a file that would take too long to parse.
func checkYAMLSizeLimits(tokens token.Tokens) error {
	var open []yamlNestingLevel
	tokenCount := 0
	for _, tk := range tokens {
		if tk.Type != token.CommentType {
			tokenCount++
		}
		top := len(open) - 1
		switch tk.Type { //nolint:exhaustive // the other tokens open and close nothing
		case token.MappingStartType, token.SequenceStartType:
			open = append(open, yamlNestingLevel{flow: true})
		case token.MappingEndType, token.SequenceEndType:
			if top >= 0 && open[top].flow {
				open = open[:top]
			}
		case token.SequenceEntryType:
			for ; top >= 0 && !open[top].flow && open[top].column > tk.Position.Column; top-- {
				open = open[:top]
			}
		case token.MappingValueType:
			if top >= 0 && open[top].flow {
				open[top].keys++
				break
			}
			if tk.Prev == nil {
				break
			}
			column := tk.Prev.Position.Column
			for ; top >= 0 && !open[top].flow && open[top].column > column; top-- {
				open = open[:top]
			}
			if top < 0 || open[top].column != column {
				open = append(open, yamlNestingLevel{column: column})
				top++
			}
			open[top].keys++
		}
		switch top = len(open) - 1; {
		case tokenCount > maxTokens:
			return fmt.Errorf("the file exceeds the limit of %d YAML tokens in line %d: "+
				"share settings with anchors, or let one route take several paths with {rest...}", maxTokens, tk.Position.Line)
		case len(open) > maxDepth:
			return fmt.Errorf("line %d is more than %d groups deep", tk.Position.Line, maxDepth)
		case top >= 0 && open[top].keys > maxMappingKeys:
			return fmt.Errorf("the group around line %d has more than %d keys", tk.Position.Line, maxMappingKeys)
		}
	}
	return nil
}

// aliasResolver replaces the YAML anchors, aliases and merge keys of a file with their values. It does not copy an anchored value for
// each alias, so its time is linear in the file's size. An error in an anchored mapping or list therefore points to the anchor, not to
// the alias.
type aliasResolver struct {
	file    *configFile
	anchors map[string]anchorValue
	// nodeCount is the number of keys and values so far, with all aliases expanded. repeatedCount is how many of them came from
	// aliases.
	nodeCount, repeatedCount int
	err                      *Error
}

// anchorValue is an anchor's value, and the number of keys and values in it.
type anchorValue struct {
	value     ast.Node
	nodeCount int
}

// maxRepeatedNodes limits the keys and values that aliases may repeat, so that a short file cannot expand to a huge one. A long value
// counts as one more node for every bytesPerNode bytes.
const maxRepeatedNodes, bytesPerNode = 500_000, 100

// resolve returns node with its anchors, aliases and merge keys replaced.
func (a *aliasResolver) resolve(node ast.Node) ast.Node {
	if a.err != nil {
		return node
	}
	a.nodeCount++
	switch n := node.(type) {
	case *ast.AnchorNode:
		before := a.nodeCount
		value := a.resolve(n.Value)
		a.anchors[n.Name.GetToken().Value] = anchorValue{value, a.nodeCount - before} // registered last, so that no value can contain itself
		a.file.anchoredNodes[value] = true
		return value
	case *ast.AliasNode:
		return a.resolveAlias(n)
	case *ast.SequenceNode:
		for i, item := range n.Values {
			n.Values[i] = a.resolve(item)
		}
	case *ast.MappingNode:
		a.resolveMapping(n)
	default:
		text, _ := scalarText(n)
		a.nodeCount += len(text) / bytesPerNode
	}
	return node
}

func (a *aliasResolver) resolveAlias(alias *ast.AliasNode) ast.Node {
	name := alias.Value.GetToken().Value
	to, known := a.anchors[name]
	a.nodeCount, a.repeatedCount = a.nodeCount+to.nodeCount, a.repeatedCount+to.nodeCount
	switch text, single := scalarText(to.value); {
	case !known:
		a.recordError(alias, "this alias has no anchor", "write &NAME before a value that ends above *NAME, or put a value that begins with * in quotes")
	case a.repeatedCount > maxRepeatedNodes:
		a.recordError(alias, fmt.Sprintf("the aliases up to here repeat more than %d keys and values", maxRepeatedNodes), "share less, or use fewer aliases")
	case single: // a scalar's validity depends on the setting, so errors point to the alias
		return &ast.StringNode{BaseNode: &ast.BaseNode{}, Token: alias.Start, Value: text}
	default:
		return to.value
	}
	return alias
}

// resolveMapping replaces the YAML merge key << with the keys and values of the mappings that it refers to. If a key occurs in several
// mappings, m wins, and then the earliest merged mapping. A duplicate key within one mapping is kept, so that the decoder can reject
// it.
func (a *aliasResolver) resolveMapping(m *ast.MappingNode) {
	var merge *ast.MappingValueNode
	var own []*ast.MappingValueNode
	for _, pair := range m.Values {
		a.nodeCount++
		switch pair.Value = a.resolve(pair.Value); {
		case pair.Key.Type() != ast.MergeKeyType:
			own = append(own, pair)
		case merge != nil:
			a.recordError(pair.Key, "<< is given twice in this group", "write <<: [*ONE, *OTHER], where the first wins")
		default:
			merge = pair
		}
	}
	if merge == nil {
		return
	}
	m.Values = nil
	givenBy := map[string]int{}
	for i, pairs := range append([][]*ast.MappingValueNode{own}, a.mappingsToMerge(merge)...) {
		for _, pair := range pairs {
			name := pair.Key.GetToken().Value
			if by, given := givenBy[name]; !given || by == i {
				givenBy[name], m.Values = i, append(m.Values, pair)
			}
		}
	}
}

// mappingsToMerge returns the keys and values of each mapping that the YAML merge key << refers to.
func (a *aliasResolver) mappingsToMerge(merge *ast.MappingValueNode) (all [][]*ast.MappingValueNode) {
	groups := []ast.Node{merge.Value}
	if list, ok := merge.Value.(*ast.SequenceNode); ok {
		groups = list.Values
	}
	for _, group := range groups {
		m, ok := group.(*ast.MappingNode)
		if !ok {
			a.recordError(merge.Key, "<< must have a group of keys or a list of such groups, not "+describeYAMLNode(group), "write <<: *NAME or <<: [*ONE, *OTHER]")
			return nil
		}
		all = append(all, m.Values)
	}
	return all
}

// recordError records an error, unless one is recorded already.
func (a *aliasResolver) recordError(at ast.Node, message, hint string) {
	if a.err == nil {
		a.err = &Error{Origin: a.file.tokenOrigin(at.GetToken(), 0), Message: message, Hint: hint}
	}
}
