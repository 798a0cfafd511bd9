package generate

import (
	"cmp"
	"errors"
	"go/ast"
	"go/token"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"holon/transport/contract"
	"holon/transport/runtime/formats"
)

// methodListName is the name of the generated variable that lists all methods of a contract.
const methodListName = "methods"

// contractModel holds the module name, interfaces and methods that were read from a contract's source code.
type contractModel struct {
	module string
	// interfaces lists the contract's exported interfaces. The generated NewClient returns the first interface in this list.
	interfaces []string
	methods    []*contractMethod
}

// contractMethod is a method of one of the contract's interfaces, together with its //holon: options.
type contractMethod struct {
	methodOptions

	ident *ast.Ident
	// interfaceName is the name of the interface that declares the method.
	interfaceName  string
	request, reply typeName
}

func (m *contractMethod) setDefaults() {
	m.wireName, m.variableName = cmp.Or(m.wireName, toSnakeCase(m.ident.Name)), cmp.Or(m.variableName, m.ident.Name)
	if m.callers == nil {
		m.callers = []string{string(contract.Gateway)}
	}
}

// contractReader builds a contractModel from a parsed package. It collects all errors instead of stopping at the first.
type contractReader struct {
	*parsedPackage
	contractModel

	errs []error
	// visitedInterfaces keeps an embedded interface from being read twice. usedComments holds the //holon: comments that were found on
	// an interface or a method, so that misplaced comments can be reported.
	visitedInterfaces map[string]bool
	usedComments      map[*ast.Comment]bool
}

// readContract reads the exported interfaces of a package, except those marked //holon:skip. An interface named Service is listed
// first. The error includes every problem that was found.
func readContract(s *parsedPackage) (*contractModel, error) {
	r := &contractReader{parsedPackage: s, visitedInterfaces: make(map[string]bool), usedComments: make(map[*ast.Comment]bool)}
	r.readModuleName()
	for _, d := range slices.SortedFunc(maps.Values(s.declarations), func(a, b topLevelDecl) int { return cmp.Compare(a.name.Pos(), b.name.Pos()) }) {
		if _, is := d.value.(*ast.InterfaceType); is && !r.hasSkipOption(d) && d.name.IsExported() {
			r.interfaces = append(r.interfaces, d.name.Name)
			r.readInterface(d)
		}
	}
	if i := slices.Index(r.interfaces, "Service"); i > 0 {
		r.interfaces = slices.Insert(slices.Delete(r.interfaces, i, i+1), 0, "Service")
	}
	if len(r.interfaces) == 0 {
		r.addError(s.files[0].Name, "package %s has no exported interface: declare its methods in type Service interface { … }", s.name)
	}
	r.checkUnusedOptionComments()
	r.checkNameConflicts()
	return &r.contractModel, errors.Join(r.errs...)
}

func (r *contractReader) addError(n ast.Node, format string, args ...any) {
	r.errs = append(r.errs, r.errorf(n, format, args...))
}

// readModuleName reads the module's name from the variable named Contract in the parsed package. It also checks that this variable
// refers to the generated list of methods.
func (r *contractReader) readModuleName() {
	d := r.declarations["Contract"]
	literal, ok := d.value.(*ast.CompositeLit)
	if !ok {
		r.addError(cmp.Or(d.name, r.files[0].Name), "package %s must declare: var Contract = contract.Contract{Module: %q, Major: 1, Methods: %s}",
			r.name, r.name, methodListName)
		return
	}
	if !slices.ContainsFunc(slices.Collect(ast.Preorder(literal)), func(n ast.Node) bool { return isIdent(n, methodListName) }) {
		r.addError(literal, "Contract does not use the generated list of methods: write Methods: %s", methodListName)
	}
	for _, element := range literal.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok && isIdent(field.Key, "Module") {
			r.module = r.stringValue(field.Value)
		}
	}
	if !formats.IsModuleName(r.module) {
		r.addError(literal, "Contract has no valid module name: write it as a string or a constant of this package, such as Module: %q", r.name)
	}
}

// stringValue returns the value of e if e is a string literal, or the name of a constant that is set to a string literal. Otherwise it
// returns "".
func (r *contractReader) stringValue(e ast.Expr) (text string) {
	if name, ok := e.(*ast.Ident); ok {
		e = r.declarations[name.Name].value
	}
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ = strconv.Unquote(literal.Value) // the parser has validated the literal
	}
	return text
}

func isIdent(n ast.Node, name string) bool {
	ident, ok := n.(*ast.Ident)
	return ok && ident.Name == name
}

// collectOptionComments returns the //holon: comments in the given comment groups, and records them in usedComments.
func (r *contractReader) collectOptionComments(groups ...*ast.CommentGroup) (found []*ast.Comment) {
	for _, g := range groups {
		for _, c := range cmp.Or(g, new(ast.CommentGroup)).List {
			if strings.HasPrefix(c.Text, optionPrefix) {
				found, r.usedComments[c] = append(found, c), true
			}
		}
	}
	return found
}

// hasSkipOption reports whether the interface d is marked //holon:skip. It records an error for any other option on the interface.
func (r *contractReader) hasSkipOption(d topLevelDecl) (skip bool) {
	for _, c := range r.collectOptionComments(d.doc) {
		if text, _, _ := strings.Cut(c.Text[len(optionPrefix):], "//"); strings.TrimSpace(text) == "skip" {
			skip = true
		} else {
			r.addError(c, "an interface takes only %sskip: move other options to its methods", optionPrefix)
		}
	}
	return skip
}

// skipHint is appended to errors about an interface. It tells the user how to exclude an interface that is not part of the contract.
const skipHint = "If other modules do not call %[1]s, write " + optionPrefix + "skip above it"

// readInterface reads the methods of the interface d, including the methods of the interfaces that d embeds.
func (r *contractReader) readInterface(d topLevelDecl) {
	name := d.name.Name
	if r.visitedInterfaces[name] {
		return
	}
	r.visitedInterfaces[name] = true
	if d.spec.TypeParams != nil {
		r.addError(d.name, "interface %s has type parameters: remove them. "+skipHint, name)
		return
	}
	for _, field := range d.value.(*ast.InterfaceType).Methods.List {
		if len(field.Names) > 0 {
			r.readMethod(d, field)
			continue
		}
		var embedded topLevelDecl
		if ident, ok := field.Type.(*ast.Ident); ok {
			embedded = r.declarations[ident.Name]
		}
		if _, ok := embedded.value.(*ast.InterfaceType); ok {
			r.readInterface(embedded)
		} else {
			r.addError(field, "%s embeds something other than an interface of this package: write out its methods. "+skipHint, name)
		}
	}
}

// readMethod validates the options and the signature of a method, and appends the method to r.methods. Several interfaces may declare
// the same method, if its types and options are identical.
func (r *contractReader) readMethod(iface topLevelDecl, field *ast.Field) {
	m := &contractMethod{ident: field.Names[0], interfaceName: iface.name.Name}
	for _, c := range r.collectOptionComments(field.Doc, field.Comment) {
		if err := m.parseComment(c.Text[len(optionPrefix):]); err != nil {
			r.addError(c, "%v", err)
		}
	}
	m.setDefaults()
	name := m.ident.Name
	signature := field.Type.(*ast.FuncType)
	in, out := fieldTypes(signature.Params), fieldTypes(signature.Results)
	if !m.ident.IsExported() || len(in) != 2 || len(out) != 2 || !isContext(iface.file, in[0]) || !isIdent(out[1], "error") {
		r.addError(field, "%s.%s must be exported and have the form %[2]s(ctx context.Context, r %[2]sRequest) (%[2]sReply, error). "+skipHint,
			m.interfaceName, name)
		return
	}
	var errRequest, errReply error
	m.request, errRequest = r.readTypeName(iface.file, in[1])
	m.reply, errReply = r.readTypeName(iface.file, out[0])
	r.errs = append(r.errs, errRequest, errReply)

	i := slices.IndexFunc(r.methods, func(other *contractMethod) bool { return other.ident.Name == name })
	if i < 0 {
		r.methods = append(r.methods, m)
	} else if first := r.methods[i]; !reflect.DeepEqual([]any{m.methodOptions, m.request, m.reply}, []any{first.methodOptions, first.request, first.reply}) {
		r.addError(field, "%s.%s differs in types or options from %s.%[2]s at %[4]s: make them equal, or rename one",
			m.interfaceName, name, first.interfaceName, r.position(first.ident))
	}
}

// fieldTypes returns the type of each parameter or result in list. For "a, b int" it returns int twice.
func fieldTypes(list *ast.FieldList) (types []ast.Expr) {
	for _, field := range cmp.Or(list, new(ast.FieldList)).List {
		types = append(types, slices.Repeat([]ast.Expr{field.Type}, max(len(field.Names), 1))...)
	}
	return types
}

// misspelledOptionPattern matches comments that were probably meant as options, such as "// holon:idempotent" with a space.
var misspelledOptionPattern = regexp.MustCompile(`(?i)^/[/*]\s*holon:(\S|\s+(idempotent|nomiddleware|skip|callers=|name=|var=))`)

// checkUnusedOptionComments records an error for each option comment that is misplaced or misspelled, and so would have no effect.
func (r *contractReader) checkUnusedOptionComments() {
	for _, f := range r.files {
		for _, g := range f.Comments {
			for _, c := range g.List {
				switch {
				case r.usedComments[c]:
				case strings.HasPrefix(c.Text, optionPrefix):
					r.addError(c, "this comment belongs to no method of the contract: put it directly above one")
				case misspelledOptionPattern.MatchString(c.Text):
					r.addError(c, "options begin with %s, without a space and in lower case: correct this comment", optionPrefix)
				}
			}
		}
	}
}

// checkNameConflicts records an error for each generated variable whose name is already in use. It also checks that the methods' names
// on the wire are valid and unique.
func (r *contractReader) checkNameConflicts() {
	if d, taken := r.declarations[methodListName]; taken {
		r.addError(d.name, "%s is the name of the generated list of methods: rename or remove this declaration", methodListName)
	}
	for i, m := range r.methods {
		if d, taken := r.declarations[m.variableName]; taken {
			r.addError(m.ident, "the variable for %s.%s would be named %s, like the declaration at %s: rename or remove that, or write %svar=%sMethod "+
				"above the method", m.interfaceName, m.ident, m.variableName, r.position(d.name), optionPrefix, m.ident)
		}
		if !snakeCasePattern.MatchString(m.wireName) {
			r.addError(m.ident, "%s has no name in snake_case: write %sname=NAME above it", m.ident, optionPrefix)
		}
		for _, other := range r.methods[:i] {
			if other.wireName == m.wireName {
				r.addError(m.ident, "%s and %s at %s are both %s.%s on the wire: give one of them a different name with %sname=NAME",
					m.ident, other.ident, r.position(other.ident), r.module, m.wireName, optionPrefix)
			}
			if other.variableName == m.variableName {
				r.addError(m.ident, "%s and %s at %s both have the variable %s: give one of them a different variable with %svar=NAME",
					m.ident, other.ident, r.position(other.ident), m.variableName, optionPrefix)
			}
		}
	}
}
