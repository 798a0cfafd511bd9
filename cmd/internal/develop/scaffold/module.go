package scaffold

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"holon/cmd/internal/develop/generate"
)

// The model modules are in modelsDir, and import their own packages from below modelsImportPath.
const (
	modelsDir        = "templates/new-module/"
	modelsImportPath = "holon/cmd/internal/develop/scaffold/" + modelsDir
)

// Kind is the shape of a module.
type Kind string

// The shapes: one package around an http.Handler, or a contract with rules, a store and routes of its own.
const (
	Plain Kind = "plain"
	Whole Kind = "thing"
)

// Module adds a module to the program whose go.mod is in a folder, and to its list of modules. It returns the files that it wrote.
func Module(root, name string, kind Kind) (files []string, err error) {
	if err := checkName(root, name, kind); err != nil {
		return nil, err
	}
	own, err := modulePath(root)
	if err != nil {
		return nil, err
	}
	list, err := findList(root)
	if err != nil {
		return nil, err
	}
	imported, element := path.Join(own, "modules", name), packageOf(name)+".Module()"
	if kind == Whole {
		imported, element = path.Join(imported, packageOf(name)+"fx"), packageOf(name)+"fx.Module()"
	}
	changed, err := list.with(imported, element)
	if err != nil {
		return nil, err
	}
	w := renaming{of: string(kind), to: name, own: own}
	err = fs.WalkDir(patterns, modelsDir+string(kind), func(from string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(patterns, from)
		if err != nil {
			return err
		}
		to := filepath.Join(root, "modules", filepath.FromSlash(w.name(strings.TrimPrefix(from, modelsDir))))
		files = append(files, to)
		return write(to, w.text(string(text)))
	})
	if err == nil && kind == Whole {
		err = generate.Write(filepath.Join(root, "modules", name)) // renaming alone would not give what go generate gives
	}
	if err != nil {
		return nil, fmt.Errorf("write module %s: %w", name, err)
	}
	return append(files, list.path), os.WriteFile(list.path, changed, 0o644) //nolint:gosec // source code is for everybody
}
