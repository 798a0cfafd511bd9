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

// readTypeName is a type in a form that any package can write: pieces of text, some of which are names in a package.
type typeName []typeNamePart

type typeNamePart struct {
	// pkg is an import path, own for the contract's package, or empty.
	pkg, text string
}

// contractPackage stands for the contract's package.
const contractPackage = "."

func qualifiedName(pkg, text string) typeName { return typeName{{pkg, text}} }

// readTypeName reads a request or reply type.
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

// joinTypeName makes one type of texts and types.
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

func isContext(f *ast.File, e ast.Expr) bool {
	selector, ok := e.(*ast.SelectorExpr)
	return ok && selector.Sel.Name == "Context" && importPathForName(f, selector.X) == "context"
}

// importPathForName returns the path that a file imports under a name, or "".
func importPathForName(f *ast.File, name ast.Expr) string {
	for _, spec := range f.Imports {
		pkg, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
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

// guessPackageName returns the name that a package has by convention.
func guessPackageName(pkg string) string {
	return invalidNameParts.ReplaceAllString(strings.ToLower(path.Base(majorVersionSuffix.ReplaceAllString(pkg, ""))), "")
}
