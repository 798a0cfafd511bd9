// Package scaffold writes new programs, modules, and the files that deploy a program. thing and plain are modules that work: they are copied
// under another name, so that what people begin with is compiled and tested here.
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

// writeFile makes a file, and formats it where it is Go: names of other lengths need other blanks.
func writeFile(to, text string) error {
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

// readGoModulePath reads the name of the Go module in a folder.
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

// goLanguageVersion is that of this program. Without one Go would read the needs of everything that holon's needs ever had.
func goLanguageVersion() string {
	return strings.Join(strings.SplitN(strings.TrimPrefix(runtime.Version(), "go"), ".", 3)[:2], ".")
}
