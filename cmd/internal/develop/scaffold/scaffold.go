package scaffold

import (
	"embed"
	"errors"
	"fmt"
	"go/format"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/mod/modfile"
)

//go:embed all:templates
var templateFS embed.FS

// writeFile writes text to a file. It formats Go files, because replacing a name changes the alignment of the code.
func writeFile(path, text string) error {
	out := []byte(text)
	if strings.HasSuffix(path, ".go") {
		var err error
		if out, err = format.Source(out); err != nil {
			return fmt.Errorf("format %s: %w", path, err)
		}
	}
	return writeBytes(path, out)
}

// writeBytes writes a file, and creates its folder if needed.
func writeBytes(path string, out []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // source code may be world-readable
		return err
	}
	return os.WriteFile(path, out, 0o644) //nolint:gosec // source code may be world-readable
}

// readGoModulePath returns the module path that root/go.mod declares.
func readGoModulePath(root string) (string, error) {
	text, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", errors.New("there is no go.mod here: change to the folder of a program, or create one first")
	}
	if err != nil {
		return "", err
	}
	goModule := modfile.ModulePath(text)
	if goModule == "" {
		return "", fmt.Errorf("%s has no module directive: add one, such as module example.com/shop", filepath.Join(root, "go.mod"))
	}
	return goModule, nil
}

// goLanguageVersion returns the Go version of the running binary without its patch number, such as 1.27. A new go.mod needs this
// version in its go directive. Without the directive, the go command would load the requirements of every transitive dependency.
func goLanguageVersion() string {
	return strings.Join(strings.SplitN(strings.TrimPrefix(runtime.Version(), "go"), ".", 3)[:2], ".")
}
