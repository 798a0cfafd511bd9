package scaffold

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"holon/cmd/internal/develop/generate"
)

// A template module is a working module that AddModule copies under a new name. moduleTemplatesDir is the folder of these modules in
// templateFS. moduleTemplatesImportPath is the prefix of their import paths, which AddModule replaces in the copy.
const (
	moduleTemplatesDir        = "templates/new-module/"
	moduleTemplatesImportPath = "holon/cmd/internal/develop/scaffold/" + moduleTemplatesDir
)

// ModuleKind selects the structure of a new module. Its value is the path of the template that AddModule copies.
type ModuleKind string

const (
	// BasicModule has a contract that other modules can call, and one file that implements it.
	BasicModule ModuleKind = "basic/thing"
	// DataModule also has a table and an event.
	DataModule ModuleKind = "data/thing"
	// LayeredModule is a DataModule with separate packages for its business logic, store and routes.
	LayeredModule ModuleKind = "layers/thing"
	// PlainModule has no contract. It is one package around an http.Handler, with a table and an event.
	PlainModule ModuleKind = "handler/plain"
)

// AddModule writes a new module to root/modules/name, and adds it to the program's list of modules. root is the folder with the
// program's go.mod. AddModule returns the paths of the files that it wrote.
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
	if goPackageName(name) == "order" && bytes.Contains(list.src, []byte(`"holon/modules/order/orderfx"`)) {
		return nil, fmt.Errorf("%q cannot be the name of a new module: %s lists holon's example module order; remove it there first", name, list.path)
	}
	importPath, listElement := path.Join(goModule, "modules", name), goPackageName(name)+".Module()"
	if kind != PlainModule {
		importPath, listElement = path.Join(importPath, goPackageName(name)+"fx"), goPackageName(name)+"fx.Module()"
	}
	updatedSource, err := list.sourceWithModule(importPath, listElement)
	if err != nil {
		return nil, err
	}
	renamer := templateRenamer{templateName: path.Base(string(kind)), templateDir: path.Dir(string(kind)) + "/", newName: name, goModule: goModule}
	err = fs.WalkDir(templateFS, moduleTemplatesDir+string(kind), func(from string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(templateFS, from)
		if err != nil {
			return err
		}
		to := filepath.Join(root, "modules", filepath.FromSlash(renamer.replaceModuleName(strings.TrimPrefix(from, moduleTemplatesDir+renamer.templateDir))))
		files = append(files, to)
		return writeFile(to, renamer.rewriteFile(string(text)))
	})
	if err == nil && kind != PlainModule {
		err = generate.Write(filepath.Join(root, "modules", name)) // the renamed copies differ from the generator's output
	}
	if err != nil {
		return nil, fmt.Errorf("write module %s: %w", name, err)
	}
	return append(files, list.path), os.WriteFile(list.path, updatedSource, 0o644) //nolint:gosec // source code may be world-readable
}
