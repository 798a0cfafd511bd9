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

// packageAPI renders a package's exported API as Go source, without function bodies. People can review this text, and the type checker
// can read it.
type packageAPI struct {
	name string
	// texts maps each name to its declaration.
	texts   map[string]string
	imports map[string]string
	set     apiSet
}

// apiSet has the API of several packages, by import path.
type apiSet struct {
	packages map[string]*packageAPI
	// merge puts the declarations of all of holon's packages into the one package mergedPath.
	merge bool
}

const mergedPath = "merged"

// mergedName returns an unexported name for o that is unique among all of holon's packages.
func mergedName(o types.Object) string {
	return strings.ReplaceAll(o.Pkg().Path(), "/", "_") + "_" + o.Name()
}

// renderAPI returns the API of the packages as Go source, by import path. It includes the internal types that appear in this API,
// because programs can use their fields and methods too.
func renderAPI(t *testing.T, imports types.Importer, paths []string, merge bool) map[string][]byte {
	t.Helper()
	all := apiSet{packages: make(map[string]*packageAPI), merge: merge}
	for _, path := range paths {
		p, err := imports.Import(path)
		require.NoError(t, err)
		all.forPackage(p) // include a package even if it exports nothing
		for _, o := range exportedObjects(t, imports, path) {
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

func exportedObjects(t *testing.T, imports types.Importer, path string) (objects []types.Object) {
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

// forPackage returns the packageAPI for p's declarations, and creates it on first use.
func (a apiSet) forPackage(p *types.Package) *packageAPI {
	path, name := p.Path(), p.Name()
	if a.merge {
		path, name = mergedPath, mergedPath
	}
	if a.packages[path] == nil {
		a.packages[path] = &packageAPI{name: name, texts: make(map[string]string), imports: make(map[string]string), set: a}
	}
	return a.packages[path]
}

// add declares an object, and the types that its declaration refers to. It returns the declared name.
func (a apiSet) add(o types.Object) string {
	d, name := a.forPackage(o.Pkg()), o.Name()
	if a.merge {
		name = mergedName(o)
	}
	if _, has := d.texts[name]; !has {
		d.texts[name] = "" // ends the recursion for a type that refers to itself
		d.texts[name] = d.renderObject(name, o)
	}
	return name
}

func (d *packageAPI) source() ([]byte, error) {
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

func (d *packageAPI) renderObject(name string, o types.Object) string {
	switch o := o.(type) {
	case *types.Const:
		if b, ok := o.Type().(*types.Basic); ok && b.Info()&types.IsUntyped != 0 {
			return fmt.Sprintf("const %s = %s", name, o.Val().ExactString())
		}
		return fmt.Sprintf("const %s %s = %s", name, d.renderType(o.Type()), o.Val().ExactString())
	case *types.Var:
		return fmt.Sprintf("var %s %s", name, d.renderType(o.Type()))
	case *types.Func:
		return "func " + name + d.renderSignature(o)
	case *types.TypeName:
		if alias, ok := o.Type().(*types.Alias); ok {
			return fmt.Sprintf("type %s%s = %s", name, d.renderTypeParams(alias.TypeParams()), d.renderType(alias.Rhs()))
		}
		return d.renderDefinedType(name, o.Type().(*types.Named))
	}
	panic(fmt.Sprintf("unexpected kind of object: %v", o))
}

func (d *packageAPI) renderTypeParams(list *types.TypeParamList) string {
	var parameters []string
	for p := range list.TypeParams() {
		parameters = append(parameters, p.Obj().Name()+" "+d.renderType(p.Constraint()))
	}
	return bracketList(parameters)
}

func (d *packageAPI) renderDefinedType(name string, t *types.Named) string {
	text := new(strings.Builder)
	fmt.Fprintf(text, "type %s%s %s", name, d.renderTypeParams(t.TypeParams()), d.renderUnderlying(t))
	if types.IsInterface(t) {
		return text.String()
	}
	// Promoted methods are left out here. They are declared with the embedded type.
	methods := slices.SortedFunc(t.Methods(), func(a, b *types.Func) int { return strings.Compare(a.Name(), b.Name()) })
	for _, m := range methods {
		if !m.Exported() {
			continue
		}
		sig, star := m.Signature(), ""
		if _, pointer := sig.Recv().Type().(*types.Pointer); pointer {
			star = "*"
		}
		var typeParams []string
		for p := range sig.RecvTypeParams().TypeParams() {
			typeParams = append(typeParams, p.Obj().Name())
		}
		fmt.Fprintf(text, "\nfunc (%s%s%s) %s%s", star, name, bracketList(typeParams), m.Name(), d.renderSignature(m))
	}
	return text.String()
}

// renderUnderlying renders the underlying type of t, with one field or method per line.
func (d *packageAPI) renderUnderlying(t *types.Named) string {
	var lines []string
	switch u := t.Underlying().(type) {
	case *types.Struct:
		comparable := true
		for f := range u.Fields() {
			switch {
			case !f.Exported() && !f.Embedded():
				continue
			case f.Embedded():
				lines = append(lines, d.renderType(f.Type()))
				if d.set.merge && f.Exported() && strings.HasPrefix(strings.TrimPrefix(d.renderType(f.Type()), "*"), "holon_") { // merging has renamed the field
					lines = append(lines, f.Name()+" "+d.renderType(f.Type()))
				}
			default:
				lines = append(lines, f.Name()+" "+d.renderType(f.Type()))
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
			lines = append(lines, m.Name()+d.renderSignature(m))
		}
		return "interface {\n" + strings.Join(lines, "\n") + "\n}"
	}
	return d.renderType(t.Underlying())
}

// renderSignature renders the part of a function declaration that follows the name.
func (d *packageAPI) renderSignature(f *types.Func) string {
	return strings.TrimPrefix(d.renderType(f.Type()), "func")
}

// renderType renders a type. It also declares the holon types that t refers to, and adds the necessary imports.
func (d *packageAPI) renderType(t types.Type) string {
	named := make(map[string]*types.Package)
	text := types.TypeString(t, func(p *types.Package) string {
		named[p.Path()] = p
		return "«" + p.Path() + "»"
	})
	return qualifiedName.ReplaceAllStringFunc(syntheticResultName.ReplaceAllString(text, ""), func(match string) string {
		parts := qualifiedName.FindStringSubmatch(match)
		p, name := named[parts[1]], parts[2]
		if strings.HasPrefix(p.Path(), "holon/") {
			if name = d.set.add(p.Scope().Lookup(name)); d.set.forPackage(p) == d {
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

// syntheticResultName matches the name that the compiler gives to an unnamed result.
var syntheticResultName = regexp.MustCompile(`#rv\d+ `)

// qualifiedName matches «path».Name, the intermediate form that renderType uses for a qualified name.
var qualifiedName = regexp.MustCompile(`«([^»]+)»\.(\w+)`)

func bracketList(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return "[" + strings.Join(list, ", ") + "]"
}
