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

// ModuleKind is the shape of a module.
type ModuleKind string

// The shapes: one package around an http.Handler, or a contract with rules, a store and routes of its own.
const (
	PlainModule    ModuleKind = "plain"
	ContractModule ModuleKind = "thing"
)

// AddModule adds a module to the program whose go.mod is in a folder, and to its list of modules. It returns the files that it wrote.
func AddModule(root, name string, kind ModuleKind) (files []string, err error) {
	if err := validateModuleName(root, name, kind); err != nil {
		return nil, err
	}
	goModule, err := readGoModulePath(root)
	if err != nil {
		return nil, err
	}
	list, err := findModuleListFile(root)
	if err != nil {
		return nil, err
	}
	importPath, listElement := path.Join(goModule, "modules", name), goPackageName(name)+".Module()"
	if kind == ContractModule {
		importPath, listElement = path.Join(importPath, goPackageName(name)+"fx"), goPackageName(name)+"fx.Module()"
	}
	updatedSource, err := list.sourceWithModule(importPath, listElement)
	if err != nil {
		return nil, err
	}
	renamer := modelRenamer{modelName: string(kind), newName: name, goModule: goModule}
	err = fs.WalkDir(templateFS, modelsDir+string(kind), func(from string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(templateFS, from)
		if err != nil {
			return err
		}
		to := filepath.Join(root, "modules", filepath.FromSlash(renamer.replaceName(strings.TrimPrefix(from, modelsDir))))
		files = append(files, to)
		return writeFile(to, renamer.rewriteFile(string(text)))
	})
	if err == nil && kind == ContractModule {
		err = generate.Write(filepath.Join(root, "modules", name)) // renaming alone would not give what go generate gives
	}
	if err != nil {
		return nil, fmt.Errorf("write module %s: %w", name, err)
	}
	return append(files, list.path), os.WriteFile(list.path, updatedSource, 0o644) //nolint:gosec // source code is for everybody
}
