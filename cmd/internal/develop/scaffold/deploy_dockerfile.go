package scaffold

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/mod/modfile"
)

// build is what the Dockerfile must know of a program's source. Its paths have slashes.
type build struct {
	// Go is the version of the language, and Main the main package, as in ./cmd/shop.
	Go, Main string
	// Dir leads from the folder of go.mod to the files, and Root leads back.
	Dir, Root string
	// Replaced is a module that a build in a container may be unable to fetch, "" if there is none.
	Replaced string
}

func readBuild(d Deployment) (b build, err error) {
	own, err := modulePath(d.Root)
	if err != nil {
		return b, err
	}
	if d.Module != "" && d.Module != own {
		return b, fmt.Errorf("this binary is built from the Go module %s, and knows nothing of the modules of %s in this folder: type go run . new deploy", d.Module, own)
	}
	if b.Main, err = mainPackage(d.Root, own, d.Package); err != nil {
		return b, err
	}
	if b.Dir, err = relative(d.Root, d.Dir); err != nil {
		return b, err
	}
	if b.Root, err = relative(d.Dir, d.Root); err != nil {
		return b, err
	}
	name := filepath.Join(d.Root, "go.mod")
	text, err := os.ReadFile(name)
	if err != nil {
		return b, err
	}
	mod, err := modfile.Parse(name, text, nil)
	if err != nil {
		return b, err
	}
	if b.Go = language(); mod.Go != nil {
		b.Go = minorVersion.FindString(mod.Go.Version)
	}
	for _, r := range mod.Replace {
		// A repository may be private, and the build sees only the folders below go.mod.
		if r.New.Version != "" || !filepath.IsLocal(r.New.Path) {
			b.Replaced = r.Old.Path
			break
		}
	}
	return b, nil
}

var minorVersion = regexp.MustCompile(`^\d+\.\d+`)

// mainPackage is the package that the running program was built from, or else the one that has the list of modules.
func mainPackage(root, own, built string) (string, error) {
	if below, ok := strings.CutPrefix(built, own); ok {
		if info, err := os.Stat(filepath.Join(root, below)); err == nil && info.IsDir() {
			return "." + below, nil
		}
	}
	list, err := findList(root)
	if err != nil {
		return "", err
	}
	folder, err := relative(root, filepath.Dir(list.path))
	if folder != "." {
		folder = "./" + folder
	}
	return folder, err
}

func relative(from, to string) (string, error) {
	from, err := filepath.Abs(from)
	if err != nil {
		return "", err
	}
	if to, err = filepath.Abs(to); err != nil {
		return "", err
	}
	way, err := filepath.Rel(from, to)
	return filepath.ToSlash(way), err
}

// Vendor is the folder for a copy of the modules that the program needs. Beside go.mod, every go command would use that copy.
func (b build) Vendor() string {
	if !filepath.IsLocal(b.Dir) {
		return "vendor"
	}
	return path.Join(b.Dir, "vendor")
}

// Ignored are the patterns that keep the written files and their secrets out of the build. Their folder may have source too.
func (b build) Ignored() (patterns []string) {
	if !filepath.IsLocal(b.Dir) {
		return nil
	}
	dir := regexp.MustCompile(`[\\*?[]`).ReplaceAllString(b.Dir+"/", `\$0`)
	for _, name := range []string{"secrets", "kubernetes", "compose*.yaml"} {
		patterns = append(patterns, strings.TrimPrefix(dir, "./")+name)
	}
	return patterns
}
