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

// list is where a program names its modules: the arguments of cmd.Main, or a []modules.Module.
type list struct {
	path string
	src  []byte
	// imports and last are where a line may be added: after the last import, and after the last module.
	imports, last int
	// alone says that the last import stands without brackets.
	alone bool
}

// findList looks in the program's folder, and in its commands.
func findList(root string) (*list, error) {
	for _, pattern := range []string{"*.go", "cmd/*/*.go"} {
		paths, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			if l, err := readList(path); l != nil || err != nil {
				return l, err
			}
		}
	}
	return nil, errors.New("no list of modules found: neither a call of cmd.Main nor a []modules.Module{…}, in this folder or below cmd")
}

// readList returns nil for a file without one.
func readList(path string) (*list, error) {
	src, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, fmt.Errorf("read the list of modules: %w", err)
	}
	l := &list{path: path, src: src}
	ast.Inspect(file, func(n ast.Node) bool {
		var elements []ast.Expr
		switch n := n.(type) {
		case *ast.GenDecl:
			if n.Tok == token.IMPORT {
				l.alone = !n.Lparen.IsValid()
			}
		case *ast.ImportSpec:
			l.imports = files.Position(n.End()).Offset
		case *ast.CallExpr:
			if is(n.Fun, "cmd", "Main") {
				elements = n.Args
			}
		case *ast.CompositeLit:
			if array, ok := n.Type.(*ast.ArrayType); ok && is(array.Elt, "modules", "Module") {
				elements = n.Elts
			}
		}
		if len(elements) > 0 && l.last == 0 {
			l.last = files.Position(elements[len(elements)-1].End()).Offset
		}
		return true
	})
	if l.last == 0 || l.imports == 0 {
		return nil, nil //nolint:nilnil // most files have none
	}
	return l, nil
}

func is(e ast.Expr, of, name string) bool {
	s, ok := e.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	x, ok := s.X.(*ast.Ident)
	return ok && x.Name == of && s.Sel.Name == name
}

// with returns the file with a module more.
func (l *list) with(imported, element string) ([]byte, error) {
	before, after := string(l.src[:l.last]), string(l.src[l.last:])
	line, rest, _ := strings.Cut(after, "\n")
	if comma, comment, _ := strings.Cut(line, "//"); strings.TrimSpace(comma) == "," && len(comment) < len(line) {
		before, after = before+line+"\n"+element+",\n", rest // a comment stays with its module
	} else {
		before += ",\n" + element
	}
	line = "\n" + strconv.Quote(imported)
	if l.alone {
		line = "\nimport " + strconv.Quote(imported)
	}
	text := before[:l.imports] + line + before[l.imports:] + after
	out, err := format.Source([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("add %s to %s: %w", element, l.path, err)
	}
	return out, nil
}
