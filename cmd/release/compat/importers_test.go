package compat_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// repoRoot is the folder of holon's main Go module.
const repoRoot = "../../.."

// publicPackages lists the packages that a program in another repository can import.
var publicPackages = sync.OnceValues(func() ([]string, error) {
	out, err := goList("-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")
	return slices.DeleteFunc(strings.Fields(string(out)), isInternal), err
})

// isInternal reports whether only holon itself can import a package.
func isInternal(path string) bool {
	return strings.HasPrefix(path, "holon/") && strings.Contains(path+"/", "/internal/")
}

func goList(args ...string) ([]byte, error) {
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Dir = repoRoot
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, stderr.String())
	}
	return out, nil
}

// currentImporter returns an importer for holon's current packages and their dependencies.
var currentImporter = sync.OnceValues(func() (types.Importer, error) {
	out, err := goList("-export", "-deps", "-json=ImportPath,Export", "./...")
	if err != nil {
		return nil, err
	}
	files := make(map[string]string)
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct{ ImportPath, Export string }
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		files[p.ImportPath] = p.Export
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		if files[path] == "" {
			return nil, fmt.Errorf("no package that programs import needs %s any more", path)
		}
		return os.Open(files[path])
	}), nil
})

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// sourceImporter returns an importer that type-checks the Go source in texts, by import path. It passes all other paths to fallback.
func sourceImporter(t *testing.T, texts map[string][]byte, fallback types.Importer) types.Importer {
	t.Helper()
	done := make(map[string]*types.Package)
	var imports importerFunc
	imports = func(path string) (*types.Package, error) {
		if texts[path] == nil {
			return fallback.Import(path)
		}
		if done[path] == nil {
			files := token.NewFileSet()
			f, err := parser.ParseFile(files, path, texts[path], parser.SkipObjectResolution)
			require.NoError(t, err)
			for _, d := range f.Decls {
				if f, ok := d.(*ast.FuncDecl); ok {
					f.Body = &ast.BlockStmt{} // a generic function must have a body
				}
			}
			done[path], err = (&types.Config{Importer: imports, IgnoreFuncBodies: true}).Check(path, files, []*ast.File{f}, nil)
			require.NoError(t, err)
		}
		return done[path], nil
	}
	return imports
}
