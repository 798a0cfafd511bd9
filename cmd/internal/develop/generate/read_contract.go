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
)

// listName is the generated variable that lists the methods.
const listName = "methods"

// model is a contract as its source declares it.
type model struct {
	module string
	// interfaces are the exported ones. The first is the result type of the client's constructor.
	interfaces []string
	methods    []*method
}

// method is a method of an interface, with the defaults of its options filled in.
type method struct {
	options

	ident *ast.Ident
	// of is the interface that declares it.
	of             string
	request, reply typeName
}

func (m *method) setDefaults() {
	m.name, m.variable = cmp.Or(m.name, wireName(m.ident.Name)), cmp.Or(m.variable, m.ident.Name)
	if m.callers == nil {
		m.callers = []string{string(contract.Gateway)}
	}
}

// reader builds a model, and collects every error on the way.
type reader struct {
	*source
	model

	errs []error
	// read are the interfaces that have been visited, and used the //holon: comments that belong to something.
	read map[string]bool
	used map[*ast.Comment]bool
}

func readContract(s *source) (*model, error) {
	r := &reader{source: s, read: make(map[string]bool), used: make(map[*ast.Comment]bool)}
	r.readModule()
	for _, d := range slices.SortedFunc(maps.Values(s.declared), func(a, b declaration) int { return cmp.Compare(a.name.Pos(), b.name.Pos()) }) {
		if _, is := d.value.(*ast.InterfaceType); is && !r.skipped(d) && d.name.IsExported() {
			r.interfaces = append(r.interfaces, d.name.Name)
			r.readInterface(d)
		}
	}
	if i := slices.Index(r.interfaces, "Service"); i > 0 {
		r.interfaces = slices.Insert(slices.Delete(r.interfaces, i, i+1), 0, "Service")
	}
	if len(r.interfaces) == 0 {
		r.fail(s.files[0].Name, "package %s has no exported interface: declare its methods in type Service interface { … }", s.name)
	}
	r.checkComments()
	r.checkNames()
	return &r.model, errors.Join(r.errs...)
}

func (r *reader) fail(n ast.Node, format string, args ...any) {
	r.errs = append(r.errs, r.errorf(n, format, args...))
}

// readModule takes the module's name from the variable Contract.
func (r *reader) readModule() {
	d := r.declared["Contract"]
	literal, ok := d.value.(*ast.CompositeLit)
	if !ok {
		r.fail(cmp.Or(d.name, r.files[0].Name), "package %s must declare: var Contract = contract.Contract{Module: %q, Major: 1, Methods: %s}",
			r.name, r.name, listName)
		return
	}
	if !slices.ContainsFunc(slices.Collect(ast.Preorder(literal)), func(n ast.Node) bool { return isName(n, listName) }) {
		r.fail(literal, "Contract does not use the generated list of methods: write Methods: %s", listName)
	}
	for _, element := range literal.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok && isName(field.Key, "Module") {
			r.module = r.text(field.Value)
		}
	}
	if !contract.IsModuleName(r.module) {
		r.fail(literal, "Contract has no valid name of a module: write it as a string or a constant of this package, such as Module: %q", r.name)
	}
}

// text returns the value of a string literal, or of a constant that is one.
func (r *reader) text(e ast.Expr) (text string) {
	if name, ok := e.(*ast.Ident); ok {
		e = r.declared[name.Name].value
	}
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ = strconv.Unquote(literal.Value) // the parser has checked it
	}
	return text
}

func isName(n ast.Node, name string) bool {
	ident, ok := n.(*ast.Ident)
	return ok && ident.Name == name
}

// comments returns the //holon: comments of some groups, and marks them as used.
func (r *reader) comments(groups ...*ast.CommentGroup) (found []*ast.Comment) {
	for _, g := range groups {
		for _, c := range cmp.Or(g, new(ast.CommentGroup)).List {
			if strings.HasPrefix(c.Text, prefix) {
				found, r.used[c] = append(found, c), true
			}
		}
	}
	return found
}

// skipped reports whether an interface has //holon:skip.
func (r *reader) skipped(d declaration) (skip bool) {
	for _, c := range r.comments(d.doc) {
		if text, _, _ := strings.Cut(c.Text[len(prefix):], "//"); strings.TrimSpace(text) == "skip" {
			skip = true
		} else {
			r.fail(c, "an interface takes only %sskip: move other options to its methods", prefix)
		}
	}
	return skip
}

// skipHint ends the errors that an interface causes which is not meant for calls.
const skipHint = "If other modules do not call %[1]s, write " + prefix + "skip above it"

func (r *reader) readInterface(d declaration) {
	name := d.name.Name
	if r.read[name] {
		return
	}
	r.read[name] = true
	if d.spec.TypeParams != nil {
		r.fail(d.name, "interface %s has type parameters: remove them. "+skipHint, name)
		return
	}
	for _, field := range d.value.(*ast.InterfaceType).Methods.List {
		if len(field.Names) > 0 {
			r.readMethod(d, field)
			continue
		}
		var embedded declaration
		if ident, ok := field.Type.(*ast.Ident); ok {
			embedded = r.declared[ident.Name]
		}
		if _, ok := embedded.value.(*ast.InterfaceType); ok {
			r.readInterface(embedded)
		} else {
			r.fail(field, "%s embeds something other than an interface of this package: write out its methods. "+skipHint, name)
		}
	}
}

func (r *reader) readMethod(of declaration, field *ast.Field) {
	m := &method{ident: field.Names[0], of: of.name.Name}
	for _, c := range r.comments(field.Doc, field.Comment) {
		if err := m.parse(c.Text[len(prefix):]); err != nil {
			r.fail(c, "%v", err)
		}
	}
	m.setDefaults()
	name := m.ident.Name
	signature := field.Type.(*ast.FuncType)
	in, out := typesOf(signature.Params), typesOf(signature.Results)
	if !m.ident.IsExported() || len(in) != 2 || len(out) != 2 || !isContext(of.file, in[0]) || !isName(out[1], "error") {
		r.fail(field, "%s.%s must be exported and have the form %[2]s(ctx context.Context, r %[2]sRequest) (%[2]sReply, error). "+skipHint,
			m.of, name)
		return
	}
	var errRequest, errReply error
	m.request, errRequest = r.typeName(of.file, in[1])
	m.reply, errReply = r.typeName(of.file, out[0])
	r.errs = append(r.errs, errRequest, errReply)

	i := slices.IndexFunc(r.methods, func(other *method) bool { return other.ident.Name == name })
	if i < 0 {
		r.methods = append(r.methods, m)
	} else if first := r.methods[i]; !reflect.DeepEqual([]any{m.options, m.request, m.reply}, []any{first.options, first.request, first.reply}) {
		r.fail(field, "%s.%s differs in types or options from %s.%[2]s at %[4]s: make them equal, or rename one", m.of, name, first.of, r.at(first.ident))
	}
}

// typesOf returns one type for each parameter or result.
func typesOf(list *ast.FieldList) (types []ast.Expr) {
	for _, field := range cmp.Or(list, new(ast.FieldList)).List {
		types = append(types, slices.Repeat([]ast.Expr{field.Type}, max(len(field.Names), 1))...)
	}
	return types
}

// nearMiss matches comments that are meant as options.
var nearMiss = regexp.MustCompile(`(?i)^/[/*]\s*holon:(\S|\s+(idempotent|nomiddleware|skip|callers=|name=|var=))`)

// checkComments refuses options that would have no effect.
func (r *reader) checkComments() {
	for _, f := range r.files {
		for _, g := range f.Comments {
			for _, c := range g.List {
				switch {
				case r.used[c]:
				case strings.HasPrefix(c.Text, prefix):
					r.fail(c, "this comment belongs to no method of the contract: put it directly above one")
				case nearMiss.MatchString(c.Text):
					r.fail(c, "options begin with %s, without a space and in lower case: correct this comment", prefix)
				}
			}
		}
	}
}

// checkNames refuses names that are taken, in Go or on the wire.
func (r *reader) checkNames() {
	if d, taken := r.declared[listName]; taken {
		r.fail(d.name, "%s is the name of the generated list of methods: rename or remove this one", listName)
	}
	for i, m := range r.methods {
		if d, taken := r.declared[m.variable]; taken {
			r.fail(m.ident, "the variable for %s.%s would be named %s, like the declaration at %s: rename or remove that, or write %svar=%sMethod "+
				"above the method", m.of, m.ident, m.variable, r.at(d.name), prefix, m.ident)
		}
		if !snakeCase.MatchString(m.name) {
			r.fail(m.ident, "%s has no name in snake_case: write %sname=NAME above it", m.ident, prefix)
		}
		for _, other := range r.methods[:i] {
			if other.name == m.name {
				r.fail(m.ident, "%s and %s at %s are both %s.%s on the wire: give one another name with %sname=NAME",
					m.ident, other.ident, r.at(other.ident), r.module, m.name, prefix)
			}
			if other.variable == m.variable {
				r.fail(m.ident, "%s and %s at %s both have the variable %s: give one another with %svar=NAME",
					m.ident, other.ident, r.at(other.ident), m.variable, prefix)
			}
		}
	}
}
