package generate

import (
	"go/ast"
	"go/doc"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// typeName is a Go type expression that can be printed in any package. It is split into parts, so that each package qualifier can be
// chosen when the type is printed. For example, []money.Amount has the parts "[", "]" and "Amount".
type typeName []typeNamePart

// typeNamePart is a piece of a type expression: either a name in a package, or literal text such as "*".
type typeNamePart struct {
	// text is a declared name, such as "Amount", or literal text, such as "*". pkg is the import path of the name's package, and is
	// empty for literal text. The constant contractPackage stands for the contract's own package.
	pkg, text string
}

// contractPackage is a placeholder for the import path of the package that declares the contract.
const contractPackage = "."

func qualifiedName(pkg, text string) typeName { return typeName{{pkg, text}} }

// readTypeName converts the type expression of a request or a reply to a typeName. It fails for a type that other packages cannot use.
func (s *parsedPackage) readTypeName(f *ast.File, e ast.Expr) (typeName, error) {
	switch e := e.(type) {
	case *ast.Ident:
		switch _, declared := s.declarations[e.Name]; {
		case declared && e.IsExported():
			return typeName{{contractPackage, e.Name}}, nil
		case declared:
			return nil, s.errorf(e, "callers cannot use the type %s: export it", e.Name)
		case doc.IsPredeclared(e.Name):
			return typeName{{text: e.Name}}, nil
		}
		return nil, s.errorf(e, "package %s has no type %s: declare it, such as type %[2]s struct{}", s.name, e.Name)
	case *ast.SelectorExpr:
		if pkg := importPathForName(f, e.X); pkg != "" {
			return typeName{{pkg, e.Sel.Name}}, nil
		}
		return nil, s.errorf(e, "this file has no import named %s: add it, or give the import that name explicitly", e.X)
	case *ast.BasicLit:
		return typeName{{text: e.Value}}, nil
	case *ast.StarExpr:
		return s.joinTypeName(f, "*", e.X)
	case *ast.ArrayType:
		return s.joinTypeName(f, "[", e.Len, "]", e.Elt)
	case *ast.MapType:
		return s.joinTypeName(f, "map[", e.Key, "]", e.Value)
	case *ast.IndexExpr:
		return s.joinTypeName(f, e.X, "[", e.Index, "]")
	case *ast.IndexListExpr:
		parts := []any{e.X, "["}
		for _, index := range e.Indices {
			parts = append(parts, index, ",")
		}
		return s.joinTypeName(f, append(parts, "]")...)
	case *ast.StructType:
		if e.Fields.NumFields() == 0 {
			return typeName{{text: "struct{}"}}, nil
		}
	}
	return nil, s.errorf(e, "this type cannot be a request or a reply: declare a struct of plain values, and use its name")
}

// joinTypeName concatenates parts into one typeName. Each part is a string, which is copied, or a type expression, which is converted.
func (s *parsedPackage) joinTypeName(f *ast.File, parts ...any) (t typeName, err error) {
	for _, part := range parts {
		switch part := part.(type) {
		case string:
			t = append(t, typeNamePart{text: part})
		case ast.Expr:
			inner, err := s.readTypeName(f, part)
			if err != nil {
				return nil, err
			}
			t = append(t, inner...)
		}
	}
	return t, nil
}

// isContext reports whether e is the type context.Context, under whichever name f imports the package.
func isContext(f *ast.File, e ast.Expr) bool {
	selector, ok := e.(*ast.SelectorExpr)
	return ok && selector.Sel.Name == "Context" && importPathForName(f, selector.X) == "context"
}

// importPathForName returns the path of the package that f imports under the given name, or "" if there is no such import.
func importPathForName(f *ast.File, name ast.Expr) string {
	for _, spec := range f.Imports {
		pkg, _ := strconv.Unquote(spec.Path.Value) // the parser has validated the literal
		names := []string{guessPackageName(pkg), path.Base(pkg)}
		if spec.Name != nil {
			names = []string{spec.Name.Name}
		}
		if slices.ContainsFunc(names, func(n string) bool { return isIdent(name, n) }) {
			return pkg
		}
	}
	return ""
}

var (
	majorVersionSuffix = regexp.MustCompile(`[/.]v[0-9]+$`)
	invalidNameParts   = regexp.MustCompile(`^go-|[-.]go$|^[0-9]+|[\W_]`)
)

// guessPackageName derives a package's conventional name from its import path, such as yaml from gopkg.in/yaml.v3.
func guessPackageName(pkg string) string {
	return invalidNameParts.ReplaceAllString(strings.ToLower(path.Base(majorVersionSuffix.ReplaceAllString(pkg, ""))), "")
}
