package configs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// configFile is the text of a configuration file, kept to show the lines a message is about.
type configFile struct {
	path  string
	text  string
	lines []string
	// anchoredNodes are the values that have an anchor.
	anchoredNodes map[ast.Node]bool
}

func newConfigFile(path, text string) *configFile {
	text = strings.TrimPrefix(decodeUTF16(text), "\uFEFF") // editors on Windows put one there
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSuffix(line, "\r")
	}
	return &configFile{path: path, text: text, lines: lines, anchoredNodes: map[ast.Node]bool{}}
}

// decodeUTF16 returns text in UTF-16, as PowerShell writes it, in UTF-8, and other text as it is. YAML tells it by its mark, or by the zero
// in its first character.
func decodeUTF16(text string) string {
	var order binary.ByteOrder
	switch {
	case strings.HasPrefix(text, "\xff\xfe"), len(text) > 1 && text[0] != 0 && text[1] == 0:
		order = binary.LittleEndian
	case strings.HasPrefix(text, "\xfe\xff"), len(text) > 1 && text[0] == 0 && text[1] != 0:
		order = binary.BigEndian
	default:
		return text
	}
	if len(text)%2 != 0 {
		return text // it was cut, and is refused as what it is not
	}
	units := make([]uint16, len(text)/2)
	for i := range units {
		units[i] = order.Uint16([]byte(text[2*i : 2*i+2]))
	}
	return string(utf16.Decode(units))
}

// parse reads the file as one YAML document and returns its body, nil when there is none.
func (f *configFile) parse() (ast.Node, *Error) {
	if e := f.checkCharacters(); e != nil {
		return nil, e
	}
	if len(f.lines) > maxFileLines {
		return nil, &Error{Origin: f.originAt(0, 0), Message: fmt.Sprintf("the file has more than %d lines", maxFileLines)}
	}
	file, err := safeParse(strings.ReplaceAll(f.text, "\r\n", "\n"))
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

// checkCharacters refuses what is no text, before a parser makes something of it.
func (f *configFile) checkCharacters() *Error {
	line, column := 1, 1
	for i, r := range f.text {
		switch {
		case r == '\n':
			line, column = line+1, 0
		case r == '\r' && strings.HasPrefix(f.text[i+1:], "\n"), r == '\t':
		case r == utf8.RuneError && !strings.HasPrefix(f.text[i:], "\uFFFD"):
			return &Error{Origin: f.originAt(line, column), Message: fmt.Sprintf("byte 0x%02x is not valid UTF-8", f.text[i])}
		case unicode.IsControl(r):
			return &Error{Origin: f.originAt(line, column), Message: fmt.Sprintf("the control character %U is not allowed", r)}
		}
		column++
	}
	return nil
}

// safeParse turns a panic of the parser into an error: a file must not be able to crash the process that reports on it.
func safeParse(text string) (file *ast.File, err error) {
	defer func() {
		if r := recover(); r != nil {
			file, err = nil, fmt.Errorf("this is not valid YAML: the parser failed: %v", r)
		}
	}()
	tokens := lexer.Tokenize(text)
	if err := checkComplexity(tokens); err != nil {
		return nil, err
	}
	// Duplicate keys are refused later, where both places are known.
	return parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
}

// originAt is a place in the file; see Origin.
func (f *configFile) originAt(line, column int) Origin {
	return Origin{Layer: FromFile, Name: f.path, Line: line, Column: column}
}

// tokenOrigin is where a token stands; group is the line of the key that holds it, 0 for none.
func (f *configFile) tokenOrigin(tk *token.Token, group int) Origin {
	o := f.originAt(0, 0)
	if tk != nil && tk.Position != nil {
		o = f.originAt(tk.Position.Line, tk.Position.Column)
	}
	o.parentLine = group
	return o
}

// errorAt is an error at a token.
func (f *configFile) errorAt(tk *token.Token, message string) *Error {
	return &Error{Origin: f.tokenOrigin(tk, 0), Message: message}
}

// What the parser takes, above all that people write: thousands of routes are a second's work at these bounds. It takes time in the square
// of a mapping's length and of the depth, for which it recurses, so those have bounds of their own.
const (
	maxFileLines   = 100_000
	maxTokens      = 500_000 // comments not counted
	maxMappingKeys = 5_000   // of one mapping
	maxDepth       = 100
)

// nestingLevel is a mapping that is open: its keys begin at a column, or stand between brackets.
type nestingLevel struct {
	column, keys int
	flow         bool
}

// checkComplexity refuses what would keep the parser busy for long, before it begins.
func checkComplexity(tokens token.Tokens) error {
	var open []nestingLevel
	tokenCount := 0
	for _, tk := range tokens {
		if tk.Type != token.CommentType {
			tokenCount++
		}
		top := len(open) - 1
		switch tk.Type { //nolint:exhaustive // the others open and close nothing
		case token.MappingStartType, token.SequenceStartType:
			open = append(open, nestingLevel{flow: true})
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
				open = append(open, nestingLevel{column: column})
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

// aliasResolver replaces the anchors, aliases and merge keys of a file by what they stand for. An alias shares its anchor's nodes, so this takes
// time in proportion to the file, and an error in a shared value points at where it is written.
type aliasResolver struct {
	file    *configFile
	anchors map[string]anchorValue
	// nodeCount counts the keys and values so far as if all were written out, and repeated those of them that aliases stand for.
	nodeCount, repeatedCount int
	err                      *Error
}

// anchorValue is an anchor's value, and the number of keys and values in it.
type anchorValue struct {
	value     ast.Node
	nodeCount int
}

// maxRepeatedNodes bounds the keys and values that the aliases of a file repeat, so that a short file cannot stand for a huge one.
// A long value counts once more for every bytesPerNode.
const maxRepeatedNodes, bytesPerNode = 500_000, 100

func (a *aliasResolver) resolve(node ast.Node) ast.Node {
	if a.err != nil {
		return node
	}
	a.nodeCount++
	switch n := node.(type) {
	case *ast.AnchorNode:
		before := a.nodeCount
		value := a.resolve(n.Value)
		a.anchors[n.Name.GetToken().Value] = anchorValue{value, a.nodeCount - before} // only now, so that no value can contain itself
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
		a.fail(alias, "this alias has no anchor", "write &NAME before a value that ends above *NAME, or put a value that begins with * in quotes")
	case a.repeatedCount > maxRepeatedNodes:
		a.fail(alias, fmt.Sprintf("the aliases up to here repeat more than %d keys and values", maxRepeatedNodes), "share less, or use fewer aliases")
	case single: // whether it is right depends on the setting, so errors point at the alias
		return &ast.StringNode{BaseNode: &ast.BaseNode{}, Token: alias.Start, Value: text}
	default:
		return to.value
	}
	return alias
}

// resolveMapping puts the pairs of the merged groups in the place of the key <<. The mapping's own keys win, and then those of the earlier group.
// A key that one group has twice stays twice, to be refused as in any group.
func (a *aliasResolver) resolveMapping(m *ast.MappingNode) {
	var merge *ast.MappingValueNode
	var own []*ast.MappingValueNode
	for _, pair := range m.Values {
		a.nodeCount++
		switch pair.Value = a.resolve(pair.Value); {
		case pair.Key.Type() != ast.MergeKeyType:
			own = append(own, pair)
		case merge != nil:
			a.fail(pair.Key, "<< is given twice in this group", "write <<: [*ONE, *OTHER], where the first wins")
		default:
			merge = pair
		}
	}
	if merge == nil {
		return
	}
	m.Values = nil
	givenBy := map[string]int{}
	for i, pairs := range append([][]*ast.MappingValueNode{own}, a.mergedGroups(merge)...) {
		for _, pair := range pairs {
			name := pair.Key.GetToken().Value
			if by, given := givenBy[name]; !given || by == i {
				givenBy[name], m.Values = i, append(m.Values, pair)
			}
		}
	}
}

// mergedGroups returns the pairs of each group that a key << names.
func (a *aliasResolver) mergedGroups(merge *ast.MappingValueNode) (all [][]*ast.MappingValueNode) {
	groups := []ast.Node{merge.Value}
	if list, ok := merge.Value.(*ast.SequenceNode); ok {
		groups = list.Values
	}
	for _, group := range groups {
		m, ok := group.(*ast.MappingNode)
		if !ok {
			a.fail(merge.Key, "<< must have a group of keys or a list of such groups, not "+describeNode(group), "write <<: *NAME or <<: [*ONE, *OTHER]")
			return nil
		}
		all = append(all, m.Values)
	}
	return all
}

// fail keeps the first error.
func (a *aliasResolver) fail(at ast.Node, message, hint string) {
	if a.err == nil {
		a.err = &Error{Origin: a.file.tokenOrigin(at.GetToken(), 0), Message: message, Hint: hint}
	}
}
