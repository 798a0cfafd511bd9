package generate

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
)

// parsedPackage holds the syntax trees of a Go package, without its test files and without the files that this generator wrote.
type parsedPackage struct {
	dir, name string
	fset      *token.FileSet
	files     []*ast.File
	// declarations holds the package's top-level types, functions, constants and variables by name.
	declarations map[string]topLevelDecl
}

// topLevelDecl is a top-level declaration in a Go file. For a type, value is the type's definition. For a constant or variable, value
// is the initial value, if there is one.
type topLevelDecl struct {
	name  *ast.Ident
	file  *ast.File
	spec  *ast.TypeSpec
	doc   *ast.CommentGroup
	value ast.Expr
}

// buildContext selects files as the go command does. The go command builds the generator with the tags in GOFLAGS or in the flag -tags
// of "go run", so the generator's own tags are those of the program.
var buildContext = func() build.Context {
	c := build.Default
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "-tags" {
				c.BuildTags = strings.Split(s.Value, ",")
			}
		}
	}
	return c
}()

// isSourceFile reports whether a file is part of the Go package in dir, and is neither a test nor written by this generator. Like the
// go command, it heeds build tags, and skips names that begin with a dot or an underscore, such as the lock files of editors.
func isSourceFile(dir, name string) bool {
	if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || name == methodsFileName || name == callsFileName {
		return false
	}
	built, err := buildContext.MatchFile(dir, name)
	return built || err != nil // the caller then reads the file, and reports what is wrong with it
}

// parsePackage parses the Go package in dir. Even if it returns an error, the result contains everything that could be parsed.
func parsePackage(dir string) (*parsedPackage, error) {
	s := &parsedPackage{dir: dir, name: filepath.Base(dir), fset: token.NewFileSet(), declarations: make(map[string]topLevelDecl)}
	entries, err := os.ReadDir(dir)
	errs := []error{err}
	for _, e := range entries {
		if e.IsDir() || !isSourceFile(dir, e.Name()) {
			continue
		}
		f, err := parser.ParseFile(s.fset, filepath.Join(dir, e.Name()), nil, parser.ParseComments|parser.SkipObjectResolution)
		errs = append(errs, err)
		if f != nil && f.Name.Name != "" {
			s.addFile(f)
		}
	}
	if err := errors.Join(errs...); err != nil || len(s.files) > 0 {
		return s, err
	}
	return s, fmt.Errorf("%s has no Go files: name the folder of a contract", dir)
}

// addFile adds a parsed file to the package, and records the file's top-level declarations.
func (s *parsedPackage) addFile(f *ast.File) {
	s.name, s.files = f.Name.Name, append(s.files, f)
	for _, decl := range f.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Recv == nil {
				s.declarations[decl.Name.Name] = topLevelDecl{name: decl.Name, file: f}
			}
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				s.addSpec(f, decl, spec)
			}
		}
	}
}

func (s *parsedPackage) addSpec(f *ast.File, decl *ast.GenDecl, spec ast.Spec) {
	switch spec := spec.(type) {
	case *ast.TypeSpec:
		doc := spec.Doc
		if !decl.Lparen.IsValid() {
			doc = decl.Doc
		}
		s.declarations[spec.Name.Name] = topLevelDecl{name: spec.Name, file: f, spec: spec, doc: doc, value: spec.Type}
	case *ast.ValueSpec:
		for i, name := range spec.Names {
			d := topLevelDecl{name: name, file: f}
			if i < len(spec.Values) {
				d.value = spec.Values[i]
			}
			s.declarations[name.Name] = d
		}
	}
}

// position returns the location of a syntax node as "file:line".
func (s *parsedPackage) position(n ast.Node) string {
	p := s.fset.Position(n.Pos())
	return fmt.Sprintf("%s:%d", p.Filename, p.Line)
}

// errorf returns an error that begins with the "file:line" of the syntax node n.
func (s *parsedPackage) errorf(n ast.Node, format string, args ...any) error {
	return fmt.Errorf("%s: %s", s.position(n), fmt.Sprintf(format, args...))
}

var goModModulePattern = regexp.MustCompile(`(?m)^\s*module\s+"?([^\s"]+)`)

// importPath derives the package's import path from the nearest go.mod.
func (s *parsedPackage) importPath() (string, error) {
	dir, err := filepath.Abs(s.dir)
	if err != nil {
		return "", err
	}
	for below := ""; ; dir, below = filepath.Dir(dir), path.Join(filepath.Base(dir), below) {
		text, _ := os.ReadFile(filepath.Join(dir, "go.mod")) // most folders have no go.mod
		if found := goModModulePattern.FindSubmatch(text); found != nil {
			return path.Join(string(found[1]), below), nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("there is no go.mod in or above %s: run go mod init in the program's folder", s.dir)
		}
	}
}
