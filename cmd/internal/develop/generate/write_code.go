package generate

import (
	"cmp"
	"errors"
	"fmt"
	"go/doc"
	"go/format"
	"go/token"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"holon/transport/contract"
)

const (
	contractPath = "holon/transport/contract"
	rpcPath      = "holon/transport/rpc"
)

// renderMethodsFile returns the text of methods.gen.go, which has a contract.Method variable for each method, and a list of these
// variables.
func (c *contractModel) renderMethodsFile(src *parsedPackage) ([]byte, error) {
	w := newGoFileBuilder(src, "", methodListName)
	for _, m := range c.methods {
		fields := fmt.Sprintf("Name: %q", c.module+"."+m.wireName)
		if m.idempotent {
			fields += ", Idempotent: true"
		}
		var callers []string
		for _, caller := range m.callers {
			switch contract.Caller(caller) {
			case contract.Gateway:
				callers = append(callers, w.packageQualifier(contractPath)+"Gateway")
			case contract.Node:
				callers = append(callers, w.packageQualifier(contractPath)+"Node")
			default:
				callers = append(callers, strconv.Quote(caller))
			}
		}
		w.printf("// %s describes the method %s.%s. See [%s.%s] for what it does.", m.variableName, c.module, m.wireName, m.interfaceName, m.ident)
		w.printf("var %s = %s[%s, %s]{%s,\nCallers: []%s{%s}}\n",
			m.variableName, qualifiedName(contractPath, "Method"), m.request, m.reply, fields, qualifiedName(contractPath, "Caller"), strings.Join(callers, ", "))
	}
	w.printf("// %s are those of all interfaces, for Contract.\nvar %[1]s = []%s{", methodListName, qualifiedName(contractPath, "Described"))
	for _, m := range c.methods {
		w.printf("%s,", m.variableName)
	}
	w.printf("}")
	return w.formattedSource()
}

// callsFileDeclarations are the top-level names that the file calls.gen.go declares. The names everyMethodOfTheContract and
// outdatedClient are chosen to make compiler errors helpful. They appear when a method is not implemented or the file is outdated.
var callsFileDeclarations = []string{"NewClient", "Methods", "generatedClient", "everyMethodOfTheContract", "outdatedClient", "generatedHandlers"}

// renderCallsFile returns the text of calls.gen.go, which has the client and the handlers. src is the contract's package, and target
// is the package that gets the file.
func (c *contractModel) renderCallsFile(src, target *parsedPackage) ([]byte, error) {
	pkg, err := src.importPath()
	for _, name := range callsFileDeclarations {
		if d, taken := target.declarations[name]; taken {
			err = errors.Join(err, target.errorf(d.name, "%s is generated into this package: rename or remove this declaration", name))
		}
	}
	if err != nil {
		return nil, err
	}
	w := newGoFileBuilder(target, pkg, append([]string{"link", "impl"}, callsFileDeclarations...)...)
	w.knownPackageNames[pkg] = src.name
	ctx := qualifiedName("context", "Context")

	w.printf("// everyMethodOfTheContract is what the implementation of module %s must have.\ntype everyMethodOfTheContract interface {", c.module)
	for _, i := range c.interfaces {
		w.printf("%s", qualifiedName(contractPackage, i))
	}
	w.printf("}\n")
	w.printf("// This fails to compile when an interface has changed since this file was written.")
	w.printf("var _ everyMethodOfTheContract = outdatedClient(%q)\n", "run go generate ./...")
	w.printf("func outdatedClient(string) *generatedClient { return nil }\n")

	w.printf("// Methods returns the handlers of module %s. Name the type that implements them: modules.Serve(NewClient, Methods[*T]).", c.module)
	w.printf("func Methods[T everyMethodOfTheContract](impl T) []%s { return generatedHandlers(impl) }\n", qualifiedName(rpcPath, "Handler"))
	w.printf("// generatedHandlers is not generic, because Go compiles a generic function again in each package that uses it.")
	w.printf("func generatedHandlers(impl everyMethodOfTheContract) []%s {\nreturn []%[1]s{", qualifiedName(rpcPath, "Handler"))
	for _, m := range c.methods {
		suffix := ""
		if m.noMiddleware {
			suffix = ".WithoutMiddleware()"
		}
		w.printf("%s(%s, impl.%s)%s,", qualifiedName(rpcPath, "Handle"), qualifiedName(contractPackage, m.variableName), m.ident, suffix)
	}
	w.printf("}\n}\n")

	w.printf("// NewClient is the Client of module %s. Its result implements every interface of the contract.", c.module)
	w.printf("func NewClient(link %s) %s {\nreturn &generatedClient{", qualifiedName(rpcPath, "Link"), qualifiedName(contractPackage, c.interfaces[0]))
	for _, m := range c.methods {
		w.printf("call%s: %s(link, %s),", m.ident, qualifiedName(rpcPath, "Bind"), qualifiedName(contractPackage, m.variableName))
	}
	w.printf("}\n}\n\ntype generatedClient struct {")
	for _, m := range c.methods {
		w.printf("call%s func(%s, %s) (%s, error)", m.ident, ctx, m.request, m.reply)
	}
	w.printf("}")
	for _, m := range c.methods {
		w.printf("\nfunc (c *generatedClient) %s(ctx %s, r %s) (%s, error) {\nreturn c.call%[1]s(ctx, r)\n}", m.ident, ctx, m.request, m.reply)
	}
	return w.formattedSource()
}

// goFileBuilder builds the text of a generated Go file, and tracks the imports that the file needs.
type goFileBuilder struct {
	// pkg is the package that the generated file belongs to.
	pkg  *parsedPackage
	body strings.Builder
	// imports maps each import path to its name in the file. usedNames lists the names that a new import must not have.
	imports   map[string]string
	usedNames []string
	// contractImportPath is the import path of the contract's package. It is empty if the generated file is in that package.
	contractImportPath string
	// knownPackageNames maps an import path to the name that the package declares. Any other package is imported under an explicit
	// name, because its declared name is unknown.
	knownPackageNames map[string]string
}

func newGoFileBuilder(pkg *parsedPackage, contractImportPath string, reservedNames ...string) *goFileBuilder {
	return &goFileBuilder{
		pkg: pkg, contractImportPath: contractImportPath, imports: make(map[string]string), usedNames: slices.AppendSeq(slices.Clone(reservedNames), maps.Keys(pkg.declarations)),
		knownPackageNames: map[string]string{"context": "context", contractPath: "contract", rpcPath: "rpc"},
	}
}

// printf appends a formatted line to the file. It prints each typeName argument with the package qualifiers that are valid in this
// file.
func (w *goFileBuilder) printf(format string, args ...any) {
	for i, arg := range args {
		if t, ok := arg.(typeName); ok {
			text := ""
			for _, p := range t {
				text += w.packageQualifier(p.pkg) + p.text
			}
			args[i] = text
		}
	}
	fmt.Fprintf(&w.body, format+"\n", args...)
}

// packageQualifier returns the prefix for names from the package pkg, such as "contract.", and adds the import if needed. It returns "" if
// the names need no prefix.
func (w *goFileBuilder) packageQualifier(pkg string) string {
	if pkg == contractPackage {
		pkg = w.contractImportPath
	}
	if pkg == "" {
		return ""
	}
	if w.imports[pkg] == "" {
		base := cmp.Or(w.knownPackageNames[pkg], guessPackageName(pkg), "pkg")
		name := base
		for n := 2; slices.Contains(w.usedNames, name) || token.IsKeyword(name) || doc.IsPredeclared(name); n++ {
			name = base + strconv.Itoa(n)
		}
		w.imports[pkg], w.usedNames = name, append(w.usedNames, name)
	}
	return w.imports[pkg] + "."
}

// formattedSource returns the complete file with its header and imports, formatted as by gofmt.
func (w *goFileBuilder) formattedSource() ([]byte, error) {
	var standard, others string
	for pkg, name := range w.imports { // format.Source sorts the imports
		line := strconv.Quote(pkg) + "\n"
		if name != w.knownPackageNames[pkg] || name != path.Base(pkg) {
			line = name + " " + line
		}
		if first, _, _ := strings.Cut(pkg, "/"); pkg == w.contractImportPath || first == "holon" || strings.Contains(first, ".") {
			others += line
		} else {
			standard += line
		}
	}
	return format.Source(fmt.Appendf(nil, "%s\npackage %s\n\nimport (\n%s\n%s)\n\n%s", generatedHeader, w.pkg.name, standard, others, w.body.String()))
}
