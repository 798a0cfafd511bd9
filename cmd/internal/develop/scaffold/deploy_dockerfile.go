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

// dockerBuild is what the Dockerfile must know of a program's source. Its paths have slashes.
type dockerBuild struct {
	// GoVersion is the version of the language, and Main the main package, as in ./cmd/shop.
	GoVersion, MainPackage string
	// OutputDir leads from the folder of go.mod to the files, and Root leads back.
	OutputDir, ProgramDir string
	// UnreachableModule is a module that a build in a container may be unable to fetch, "" if there is none.
	UnreachableModule string
}

func readDockerBuild(d DeployOptions) (b dockerBuild, err error) {
	goModule, err := readGoModulePath(d.ProgramDir)
	if err != nil {
		return b, err
	}
	if d.GoModulePath != "" && d.GoModulePath != goModule {
		return b, fmt.Errorf("this binary is built from the Go module %s, but this folder contains %s; use that program instead: go run . new deploy",
			d.GoModulePath, goModule)
	}
	if b.MainPackage, err = findMainPackage(d.ProgramDir, goModule, d.MainPackage); err != nil {
		return b, err
	}
	if b.OutputDir, err = relativeSlashPath(d.ProgramDir, d.OutputDir); err != nil {
		return b, err
	}
	if b.ProgramDir, err = relativeSlashPath(d.OutputDir, d.ProgramDir); err != nil {
		return b, err
	}
	name := filepath.Join(d.ProgramDir, "go.mod")
	text, err := os.ReadFile(name)
	if err != nil {
		return b, err
	}
	mod, err := modfile.Parse(name, text, nil)
	if err != nil {
		return b, err
	}
	if b.GoVersion = goLanguageVersion(); mod.Go != nil {
		b.GoVersion = minorVersionPattern.FindString(mod.Go.Version)
	}
	for _, r := range mod.Replace {
		// A repository may be private, and the build sees only the folders below go.mod.
		if r.New.Version != "" || !filepath.IsLocal(r.New.Path) {
			b.UnreachableModule = r.Old.Path
			break
		}
	}
	return b, nil
}

var minorVersionPattern = regexp.MustCompile(`^\d+\.\d+`)

// findMainPackage is the package that the running program was built from, or else the one that has the list of modules.
func findMainPackage(root, goModule, builtFrom string) (string, error) {
	if below, ok := strings.CutPrefix(builtFrom, goModule); ok {
		if info, err := os.Stat(filepath.Join(root, below)); err == nil && info.IsDir() {
			return "." + below, nil
		}
	}
	list, err := findModuleListFile(root)
	if err != nil {
		return "", err
	}
	folder, err := relativeSlashPath(root, filepath.Dir(list.path))
	if folder != "." {
		folder = "./" + folder
	}
	return folder, err
}

func relativeSlashPath(from, to string) (string, error) {
	from, err := filepath.Abs(from)
	if err != nil {
		return "", err
	}
	if to, err = filepath.Abs(to); err != nil {
		return "", err
	}
	rel, err := filepath.Rel(from, to)
	return filepath.ToSlash(rel), err
}

// VendorDir is the folder for a copy of the modules that the program needs. Beside go.mod, every go command would use that copy.
func (b dockerBuild) VendorDir() string {
	if !filepath.IsLocal(b.OutputDir) {
		return "vendor"
	}
	return path.Join(b.OutputDir, "vendor")
}

// DockerignorePatterns are the patterns that keep the written files and their secrets out of the build. Their folder may have source too.
func (b dockerBuild) DockerignorePatterns() (patterns []string) {
	if !filepath.IsLocal(b.OutputDir) {
		return nil
	}
	dir := regexp.MustCompile(`[\\*?[]`).ReplaceAllString(b.OutputDir+"/", `\$0`)
	for _, name := range []string{"secrets", "kubernetes", "compose*.yaml"} {
		patterns = append(patterns, strings.TrimPrefix(dir, "./")+name)
	}
	return patterns
}
