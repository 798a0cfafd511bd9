package scaffold

import (
	"embed"
	"errors"
	"fmt"
	"go/format"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"holon/cmd/internal/develop/generate"
	"holon/transport/contract"
)

//go:embed all:templates
var patterns embed.FS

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

// taken are names that the code of a new module uses for something else.
var taken = []string{
	"api", "bool", "context", "contract", "core", "db", "embed", "error", "errors", "events", "fmt", "fs", "fx", "http", "json", "list", "made",
	"modules", "modulestest", "mux", "order", "outbox", "registry", "gateway", "user", "node", "all", "require", "rows", "rpc", "sql",
	"status", "storage", "store", "string", "strings", "table", "testing", "time", "uuid", "web",
}

// takenInWhole are further such names in a module with a contract.
var takenInWhole = []string{"add", "body", "found", "in", "limit", "name", "out", "respond", "row", "service"}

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

// checkName refuses a name that no module may have, or with which the program would not compile.
func checkName(root, name string, kind Kind) error {
	pkg := packageOf(name)
	switch {
	case !contract.IsModuleName(name) || len(pkg) < 2: // one letter may be a variable's name
		return fmt.Errorf("%q cannot be the name of a new module: choose a noun in the singular, of 2 to 40 lower-case letters, digits, "+
			"dashes and underscores, such as invoice or gift-card", name)
	case slices.Contains(taken, pkg) || kind == Whole && slices.Contains(takenInWhole, pkg) || token.IsKeyword(pkg):
		return fmt.Errorf("%q cannot be the name of a new module: holon or Go has something named %s already; choose another one", name, pkg)
	case strings.HasPrefix(tableOf(name), "holon_") || strings.HasPrefix(tableOf(name), "sqlite_"):
		return fmt.Errorf("%q cannot be the name of a new module: tables whose names begin with holon_ or sqlite_ are reserved; choose another one", name)
	}
	others, _ := os.ReadDir(filepath.Join(root, "modules")) // a new program has no such folder
	for _, other := range others {
		switch folder := filepath.Join(root, "modules", other.Name()); {
		case other.Name() == name:
			return fmt.Errorf("%s already exists", folder)
		case packageOf(other.Name()) == pkg:
			return fmt.Errorf("%q cannot be the name of a new module: it and %s would both be the Go package %s; choose another one", name, folder, pkg)
		}
	}
	return nil
}

// modulePath reads the name of the Go module in a folder.
func modulePath(root string) (string, error) {
	text, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("there is no go.mod here: change to the folder of a program, or create one first")
	}
	if err != nil {
		return "", err
	}
	own := modfile.ModulePath(text)
	if own == "" {
		return "", fmt.Errorf("%s does not name its module", filepath.Join(root, "go.mod"))
	}
	return own, nil
}

// write makes a file, and formats it where it is Go: names of other lengths need other blanks.
func write(to, text string) error {
	out := []byte(text)
	if strings.HasSuffix(to, ".go") {
		var err error
		if out, err = format.Source(out); err != nil {
			return fmt.Errorf("format %s: %w", to, err)
		}
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil { //nolint:gosec // source code is for everybody
		return err
	}
	return os.WriteFile(to, out, 0o644) //nolint:gosec // source code is for everybody
}
