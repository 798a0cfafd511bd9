package scaffold

import (
	"errors"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// moduleListFile is the Go file in which a program lists its modules, either as the arguments of cmd.Main or in a []modules.Module
// literal.
type moduleListFile struct {
	path string
	src  []byte
	// lastImportEnd and lastModuleEnd are the byte offsets in src of the end of the last import and of the last listed module.
	lastImportEnd, lastModuleEnd int
	// importLacksParens is true if the last import declaration has no parentheses, so a new import needs its own keyword.
	importLacksParens bool
}

// findModuleListFile returns the first Go file that lists the program's modules. It searches root, and then the folders in root/cmd.
func findModuleListFile(root string) (*moduleListFile, error) {
	for _, pattern := range []string{"*.go", "cmd/*/*.go"} {
		paths, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") || strings.ContainsAny(filepath.Base(path)[:1], "._") { // such as the lock file of an editor
				continue
			}
			if l, err := parseModuleListFile(path); l != nil || err != nil {
				return l, err
			}
		}
	}
	return nil, errors.New("no list of modules found: pass the modules to cmd.Main, or list them in a []modules.Module{…}, in *.go or cmd/*/*.go")
}

// parseModuleListFile finds the list of modules in a Go file. It returns nil and no error if the file has no such list.
func parseModuleListFile(path string) (*moduleListFile, error) {
	src, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, fmt.Errorf("cannot search for the list of modules, because a Go file has a syntax error: %w", err)
	}
	l := &moduleListFile{path: path, src: src}
	ast.Inspect(file, func(n ast.Node) bool {
		var elements []ast.Expr
		switch n := n.(type) {
		case *ast.GenDecl:
			if n.Tok == token.IMPORT {
				l.importLacksParens = !n.Lparen.IsValid()
			}
		case *ast.ImportSpec:
			l.lastImportEnd = fset.Position(n.End()).Offset
		case *ast.CallExpr:
			if isQualifiedName(n.Fun, "cmd", "Main") && !n.Ellipsis.IsValid() {
				elements = n.Args
			}
		case *ast.CompositeLit:
			if array, ok := n.Type.(*ast.ArrayType); ok && isQualifiedName(array.Elt, "modules", "Module") {
				elements = n.Elts
			}
		}
		if len(elements) > 0 && l.lastModuleEnd == 0 {
			l.lastModuleEnd = fset.Position(elements[len(elements)-1].End()).Offset
		}
		return true
	})
	if l.lastModuleEnd == 0 || l.lastImportEnd == 0 {
		return nil, nil //nolint:nilnil // most files have no list of modules
	}
	return l, nil
}

// isQualifiedName reports whether e is the expression pkg.name.
func isQualifiedName(e ast.Expr, pkg, name string) bool {
	s, ok := e.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	x, ok := s.X.(*ast.Ident)
	return ok && x.Name == pkg && s.Sel.Name == name
}

// sourceWithModule returns the file's formatted source with one more module. It adds importPath to the imports, and appends the Go
// expression in element to the list of modules.
func (l *moduleListFile) sourceWithModule(importPath, element string) ([]byte, error) {
	before, after := string(l.src[:l.lastModuleEnd]), string(l.src[l.lastModuleEnd:])
	line, rest, _ := strings.Cut(after, "\n")
	if comma, comment, _ := strings.Cut(line, "//"); strings.TrimSpace(comma) == "," && len(comment) < len(line) {
		before, after = before+line+"\n"+element+",\n", rest // keep a trailing comment on the previous module's line
	} else {
		before += ",\n" + element
	}
	line = "\n" + strconv.Quote(importPath)
	if l.importLacksParens {
		line = "\nimport " + strconv.Quote(importPath)
	}
	text := before[:l.lastImportEnd] + line + before[l.lastImportEnd:] + after
	out, err := format.Source([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("add %s to %s: %w", element, l.path, err)
	}
	return out, nil
}
