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
)

// declarations are a package's exported API in Go, without bodies and without what is unexported: text that people can review
// and the type checker can read.
type declarations struct {
	of *types.Package
	// texts has the declaration of each name.
	texts   map[string]string
	imports map[string]string
	all     api
}

// api has the declarations of several packages, by their paths.
type api map[string]*declarations

// declareAll writes the API of these packages, by path. It adds the types of internal packages that this API hands out, because
// programs can use their fields and methods too.
func declareAll(imports types.Importer, paths []string) (map[string][]byte, error) {
	all := api{}
	for _, path := range paths {
		p, err := imports.Import(path)
		if err != nil {
			return nil, err
		}
		all.addExported(p)
	}
	texts := make(map[string][]byte)
	for path, d := range all {
		var err error
		if texts[path], err = d.source(); err != nil {
			return nil, fmt.Errorf("declare %s: %w", path, err)
		}
	}
	return texts, nil
}

func (a api) of(p *types.Package) *declarations {
	if a[p.Path()] == nil {
		a[p.Path()] = &declarations{of: p, texts: make(map[string]string), imports: make(map[string]string), all: a}
	}
	return a[p.Path()]
}

func (a api) addExported(p *types.Package) *declarations {
	d := a.of(p)
	for _, name := range p.Scope().Names() {
		if token.IsExported(name) {
			d.add(name)
		}
	}
	return d
}

// add declares a name, and the types that its declaration names.
func (d *declarations) add(name string) {
	if _, has := d.texts[name]; !has {
		d.texts[name] = "" // a type may name itself
		d.texts[name] = d.object(d.of.Scope().Lookup(name))
	}
}

func (d *declarations) source() ([]byte, error) {
	text := new(strings.Builder)
	fmt.Fprintf(text, "package %s\n\n", d.of.Name())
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

func (d *declarations) object(o types.Object) string {
	switch o := o.(type) {
	case *types.Const:
		if b, ok := o.Type().(*types.Basic); ok && b.Info()&types.IsUntyped != 0 {
			return fmt.Sprintf("const %s = %s", o.Name(), o.Val().ExactString())
		}
		return fmt.Sprintf("const %s %s = %s", o.Name(), d.typ(o.Type()), o.Val().ExactString())
	case *types.Var:
		return fmt.Sprintf("var %s %s", o.Name(), d.typ(o.Type()))
	case *types.Func:
		return "func " + o.Name() + d.signature(o)
	case *types.TypeName:
		if alias, ok := o.Type().(*types.Alias); ok {
			return fmt.Sprintf("type %s = %s", o.Name(), d.typ(alias.Rhs()))
		}
		return d.defined(o, o.Type().(*types.Named))
	}
	panic(fmt.Sprintf("what is %v?", o))
}

func (d *declarations) defined(o types.Object, t *types.Named) string {
	var parameters, names []string
	for p := range t.TypeParams().TypeParams() {
		parameters, names = append(parameters, p.Obj().Name()+" "+d.typ(p.Constraint())), append(names, p.Obj().Name())
	}
	text := new(strings.Builder)
	fmt.Fprintf(text, "type %s%s %s", o.Name(), brackets(parameters), d.underlying(t))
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
		fmt.Fprintf(text, "\nfunc (%s%s%s) %s%s", star, o.Name(), brackets(own), m.Name(), d.signature(m))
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
		if p == d.of || isInternal(p.Path()) {
			d.all.of(p).add(name)
		}
		if p == d.of {
			return name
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
