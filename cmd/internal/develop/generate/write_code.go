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

// methodsFile writes a contract.Method for each method, and their list.
func (c *model) methodsFile(src *source) ([]byte, error) {
	o := newOutput(src, "", listName)
	for _, m := range c.methods {
		fields := fmt.Sprintf("Name: %q", c.module+"."+m.name)
		if m.idempotent {
			fields += ", Idempotent: true"
		}
		var callers []string
		for _, caller := range m.callers {
			switch contract.Caller(caller) {
			case contract.Gateway:
				callers = append(callers, o.qualifier(contractPath)+"Gateway")
			case contract.Node:
				callers = append(callers, o.qualifier(contractPath)+"Node")
			default:
				callers = append(callers, strconv.Quote(caller))
			}
		}
		o.printf("// %s describes the method %s.%s. See [%s.%s] for what it does.", m.variable, c.module, m.name, m.of, m.ident)
		o.printf("var %s = %s[%s, %s]{%s,\nCallers: []%s{%s}}\n",
			m.variable, name(contractPath, "Method"), m.request, m.reply, fields, name(contractPath, "Caller"), strings.Join(callers, ", "))
	}
	o.printf("// %s are those of all interfaces, for Contract.\nvar %[1]s = []%s{", listName, name(contractPath, "Described"))
	for _, m := range c.methods {
		o.printf("%s,", m.variable)
	}
	o.printf("}")
	return o.bytes()
}

// callsNames are the top-level names of callsFile. The compiler prints the last two when a step was forgotten.
var callsNames = []string{"NewClient", "Methods", "generatedHandlers", "generatedClient", "everyMethodOfTheContract", "outdatedClient"}

// callsFile writes the client and the handlers into another package.
func (c *model) callsFile(src, target *source) ([]byte, error) {
	pkg, err := src.importPath()
	for _, name := range callsNames {
		if d, taken := target.declared[name]; taken {
			err = errors.Join(err, target.errorf(d.name, "%s is generated into this package: rename or remove this one", name))
		}
	}
	if err != nil {
		return nil, err
	}
	o := newOutput(target, pkg, append([]string{"link", "impl"}, callsNames...)...)
	o.known[pkg] = src.name
	ctx := name("context", "Context")

	o.printf("// everyMethodOfTheContract is what the implementation of module %s must have.\ntype everyMethodOfTheContract interface {", c.module)
	for _, i := range c.interfaces {
		o.printf("%s", name(own, i))
	}
	o.printf("}\n")
	o.printf("// This fails to compile when an interface has changed since this file was written.")
	o.printf("var _ everyMethodOfTheContract = outdatedClient(%q)\n", "run go generate ./...")
	o.printf("func outdatedClient(string) *generatedClient { return nil }\n")

	o.printf("// Methods returns the handlers of module %s. Name the type that implements them: modules.Methods(Methods[*T]).", c.module)
	o.printf("func Methods[T everyMethodOfTheContract](impl T) []%s { return generatedHandlers(impl) }\n", name(rpcPath, "Handler"))
	o.printf("// generatedHandlers is not generic, because Go compiles a generic function again in each package that uses it.")
	o.printf("func generatedHandlers(impl everyMethodOfTheContract) []%s {\nreturn []%[1]s{", name(rpcPath, "Handler"))
	for _, m := range c.methods {
		more := ""
		if m.noMiddleware {
			more = ".WithoutMiddleware()"
		}
		o.printf("%s(%s, impl.%s)%s,", name(rpcPath, "Handle"), name(own, m.variable), m.ident, more)
	}
	o.printf("}\n}\n")

	o.printf("// NewClient is the Client of module %s. Its result implements every interface of the contract.", c.module)
	o.printf("func NewClient(link %s) %s {\nreturn &generatedClient{", name(rpcPath, "Link"), name(own, c.interfaces[0]))
	for _, m := range c.methods {
		o.printf("call%s: %s(link, %s),", m.ident, name(rpcPath, "Bind"), name(own, m.variable))
	}
	o.printf("}\n}\n\ntype generatedClient struct {")
	for _, m := range c.methods {
		o.printf("call%s func(%s, %s) (%s, error)", m.ident, ctx, m.request, m.reply)
	}
	o.printf("}")
	for _, m := range c.methods {
		o.printf("\nfunc (c *generatedClient) %s(ctx %s, r %s) (%s, error) {\nreturn c.call%[1]s(ctx, r)\n}", m.ident, ctx, m.request, m.reply)
	}
	return o.bytes()
}

// output is a Go file that is being written.
type output struct {
	// in is the package of the file.
	in   *source
	body strings.Builder
	// imports are names by path; taken has these names and all others that an import must not have.
	imports map[string]string
	taken   []string
	// own is the import path of the contract, and empty in the contract's package.
	own string
	// known are the real names of packages by path. Any other import gets an explicit name.
	known map[string]string
}

func newOutput(in *source, own string, names ...string) *output {
	return &output{
		in: in, own: own, imports: make(map[string]string), taken: slices.AppendSeq(slices.Clone(names), maps.Keys(in.declared)),
		known: map[string]string{"context": "context", contractPath: "contract", rpcPath: "rpc"},
	}
}

// printf writes a line. It writes a typeName as this file has to spell it.
func (o *output) printf(format string, args ...any) {
	for i, arg := range args {
		if t, ok := arg.(typeName); ok {
			text := ""
			for _, p := range t {
				text += o.qualifier(p.pkg) + p.text
			}
			args[i] = text
		}
	}
	fmt.Fprintf(&o.body, format+"\n", args...)
}

// qualifier imports a package, and returns what stands before its names.
func (o *output) qualifier(pkg string) string {
	if pkg == own {
		pkg = o.own
	}
	if pkg == "" {
		return ""
	}
	if o.imports[pkg] == "" {
		base := cmp.Or(o.known[pkg], packageName(pkg), "pkg")
		name := base
		for n := 2; slices.Contains(o.taken, name) || token.IsKeyword(name) || doc.IsPredeclared(name); n++ {
			name = base + strconv.Itoa(n)
		}
		o.imports[pkg], o.taken = name, append(o.taken, name)
	}
	return o.imports[pkg] + "."
}

// bytes returns the formatted file.
func (o *output) bytes() ([]byte, error) {
	var standard, others string
	for pkg, name := range o.imports { // format.Source sorts them
		line := strconv.Quote(pkg) + "\n"
		if name != o.known[pkg] || name != path.Base(pkg) {
			line = name + " " + line
		}
		if first, _, _ := strings.Cut(pkg, "/"); pkg == o.own || first == "holon" || strings.Contains(first, ".") {
			others += line
		} else {
			standard += line
		}
	}
	return format.Source(fmt.Appendf(nil, "%s\npackage %s\n\nimport (\n%s\n%s)\n\n%s", header, o.in.name, standard, others, o.body.String()))
}
