package compat_test

import (
	"fmt"
	"go/format"
	"go/token"
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// declarations are a package's exported API in Go, without bodies and without what is unexported: text that people can review
// and the type checker can read.
type declarations struct {
	name string
	// texts has the declaration of each name.
	texts   map[string]string
	imports map[string]string
	all     api
}

// api has the declarations of several packages, by their paths.
type api struct {
	packages map[string]*declarations
	// merge puts the declarations of all of holon's packages into the one package mergedPath.
	merge bool
}

const mergedPath = "merged"

// mergedName is unique among all of holon's packages, and unexported.
func mergedName(o types.Object) string {
	return strings.ReplaceAll(o.Pkg().Path(), "/", "_") + "_" + o.Name()
}

// declareAll writes the API of these packages, by path. It adds the types of internal packages that this API hands out, because
// programs can use their fields and methods too.
func declareAll(t *testing.T, imports types.Importer, paths []string, merge bool) map[string][]byte {
	t.Helper()
	all := api{packages: make(map[string]*declarations), merge: merge}
	for _, path := range paths {
		p, err := imports.Import(path)
		require.NoError(t, err)
		all.of(p) // also if it exports nothing
		for _, o := range exported(t, imports, path) {
			all.add(o)
		}
	}
	texts := make(map[string][]byte)
	for path, d := range all.packages {
		var err error
		texts[path], err = d.source()
		require.NoError(t, err, path)
	}
	return texts
}

func exported(t *testing.T, imports types.Importer, path string) (objects []types.Object) {
	t.Helper()
	p, err := imports.Import(path)
	require.NoError(t, err)
	for _, name := range p.Scope().Names() {
		if token.IsExported(name) {
			objects = append(objects, p.Scope().Lookup(name))
		}
	}
	return objects
}

func (a api) of(p *types.Package) *declarations {
	path, name := p.Path(), p.Name()
	if a.merge {
		path, name = mergedPath, mergedPath
	}
	if a.packages[path] == nil {
		a.packages[path] = &declarations{name: name, texts: make(map[string]string), imports: make(map[string]string), all: a}
	}
	return a.packages[path]
}

// add declares an object, and the types that its declaration names. It returns the declared name.
func (a api) add(o types.Object) string {
	d, name := a.of(o.Pkg()), o.Name()
	if a.merge {
		name = mergedName(o)
	}
	if _, has := d.texts[name]; !has {
		d.texts[name] = "" // a type may name itself
		d.texts[name] = d.object(name, o)
	}
	return name
}

func (d *declarations) source() ([]byte, error) {
	text := new(strings.Builder)
	fmt.Fprintf(text, "package %s\n\n", d.name)
	for _, name := range slices.Sorted(maps.Keys(d.imports)) {
		as := name
		if path.Base(d.imports[name]) == name {
			as = ""
		}
		fmt.Fprintf(text, "import %s %q\n", as, d.imports[name])
	}
	for _, name := range slices.Sorted(maps.Keys(d.texts)) {
		fmt.Fprintf(text, "\n%s\n", d.texts[name])
	}
	return format.Source([]byte(text.String()))
}

func (d *declarations) object(name string, o types.Object) string {
	switch o := o.(type) {
	case *types.Const:
		if b, ok := o.Type().(*types.Basic); ok && b.Info()&types.IsUntyped != 0 {
			return fmt.Sprintf("const %s = %s", name, o.Val().ExactString())
		}
		return fmt.Sprintf("const %s %s = %s", name, d.typ(o.Type()), o.Val().ExactString())
	case *types.Var:
		return fmt.Sprintf("var %s %s", name, d.typ(o.Type()))
	case *types.Func:
		return "func " + name + d.signature(o)
	case *types.TypeName:
		if alias, ok := o.Type().(*types.Alias); ok {
			return fmt.Sprintf("type %s%s = %s", name, d.typeParams(alias.TypeParams()), d.typ(alias.Rhs()))
		}
		return d.defined(name, o.Type().(*types.Named))
	}
	panic(fmt.Sprintf("what is %v?", o))
}

func (d *declarations) typeParams(list *types.TypeParamList) string {
	var parameters []string
	for p := range list.TypeParams() {
		parameters = append(parameters, p.Obj().Name()+" "+d.typ(p.Constraint()))
	}
	return brackets(parameters)
}

func (d *declarations) defined(name string, t *types.Named) string {
	text := new(strings.Builder)
	fmt.Fprintf(text, "type %s%s %s", name, d.typeParams(t.TypeParams()), d.underlying(t))
	if types.IsInterface(t) {
		return text.String()
	}
	// The method set has what embedded types bring along as well; those are declared in their own place.
	methods := slices.SortedFunc(t.Methods(), func(a, b *types.Func) int { return strings.Compare(a.Name(), b.Name()) })
	for _, m := range methods {
		if !m.Exported() {
			continue
		}
		of, star := m.Signature(), ""
		if _, pointer := of.Recv().Type().(*types.Pointer); pointer {
			star = "*"
		}
		var own []string
		for p := range of.RecvTypeParams().TypeParams() {
			own = append(own, p.Obj().Name())
		}
		fmt.Fprintf(text, "\nfunc (%s%s%s) %s%s", star, name, brackets(own), m.Name(), d.signature(m))
	}
	return text.String()
}

// underlying writes what a type is made of, a field or method a line.
func (d *declarations) underlying(t *types.Named) string {
	var lines []string
	switch u := t.Underlying().(type) {
	case *types.Struct:
		comparable := true
		for f := range u.Fields() {
			switch {
			case !f.Exported() && !f.Embedded():
				continue
			case f.Embedded():
				lines = append(lines, d.typ(f.Type()))
				if d.all.merge && f.Exported() && strings.HasPrefix(strings.TrimPrefix(d.typ(f.Type()), "*"), "holon_") { // merging has renamed the field
					lines = append(lines, f.Name()+" "+d.typ(f.Type()))
				}
			default:
				lines = append(lines, f.Name()+" "+d.typ(f.Type()))
			}
			comparable = comparable && types.Comparable(f.Type())
		}
		if comparable && !types.Comparable(u) {
			lines = append(lines, "_ [0]func() // no ==")
		}
		return "struct {\n" + strings.Join(lines, "\n") + "\n}"
	case *types.Interface:
		if !u.IsMethodSet() {
			break
		}
		for m := range u.Methods() {
			lines = append(lines, m.Name()+d.signature(m))
		}
		return "interface {\n" + strings.Join(lines, "\n") + "\n}"
	}
	return d.typ(t.Underlying())
}

// signature writes a function's type as it stands behind its name.
func (d *declarations) signature(f *types.Func) string {
	return strings.TrimPrefix(d.typ(f.Type()), "func")
}

// typ writes a type, and has what it names declared or imported.
func (d *declarations) typ(t types.Type) string {
	named := make(map[string]*types.Package)
	text := types.TypeString(t, func(p *types.Package) string {
		named[p.Path()] = p
		return "«" + p.Path() + "»"
	})
	return qualified.ReplaceAllStringFunc(invented.ReplaceAllString(text, ""), func(match string) string {
		parts := qualified.FindStringSubmatch(match)
		p, name := named[parts[1]], parts[2]
		if strings.HasPrefix(p.Path(), "holon/") {
			if name = d.all.add(p.Scope().Lookup(name)); d.all.of(p) == d {
				return name
			}
		}
		as := p.Name()
		for i := 2; d.imports[as] != "" && d.imports[as] != p.Path(); i++ {
			as = fmt.Sprint(p.Name(), i)
		}
		d.imports[as] = p.Path()
		return as + "." + name
	})
}

// invented is a name that the compiler gives to an unnamed result.
var invented = regexp.MustCompile(`#rv\d+ `)

// qualified is a name with the path of its package, as typ writes it first.
var qualified = regexp.MustCompile(`«([^»]+)»\.(\w+)`)

func brackets(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return "[" + strings.Join(list, ", ") + "]"
}
