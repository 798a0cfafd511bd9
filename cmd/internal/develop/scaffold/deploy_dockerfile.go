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

// dockerBuildInfo holds the facts about a program's source that the Dockerfile template needs. All paths use forward slashes.
type dockerBuildInfo struct {
	// GoVersion is the Go version without its patch number, such as 1.27. MainPackage is the package to build, such as ./cmd/shop.
	GoVersion, MainPackage string
	// OutputDir is the folder of the written files, relative to the folder of go.mod. ProgramDir is the folder of go.mod, relative to
	// OutputDir.
	OutputDir, ProgramDir string
	// UnreachableModule is the path of a dependency that a Docker build may be unable to fetch, or empty. It is the first Go module
	// that go.mod replaces with a module version, which may be private, or with a folder outside the folder of go.mod.
	UnreachableModule string
	BuildTags         string
	// Settings.File and embeddedFiles are relative to the folder of go.mod.
	Settings      ImageSettings
	embeddedFiles []string
}

// readDockerBuildInfo reads the program's go.mod and finds its main package. It fails if the running binary was built from a different Go
// module, because the files would then describe the wrong program.
func readDockerBuildInfo(d DeployOptions) (b dockerBuildInfo, err error) {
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
	b.BuildTags = d.BuildTags
	b.Settings = d.Settings
	if filepath.IsAbs(b.Settings.File) {
		b.Settings.File, err = relativeSlashPath(d.ProgramDir, b.Settings.File)
	}
	isOutsideProgramDir := b.Settings.File != "" && !filepath.IsLocal(b.Settings.File)
	if err != nil || isOutsideProgramDir {
		return b, fmt.Errorf("the settings come from %s, which the image's build cannot read: copy the file beside go.mod, or add --config none", d.Settings.File)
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
	b.GoVersion = goLanguageVersion()
	if mod.Go != nil {
		b.GoVersion = minorVersionPattern.FindString(mod.Go.Version)
	}
	for _, r := range mod.Replace {
		// A git repository may be private, and a Docker build cannot read folders outside the folder of go.mod.
		if r.New.Version != "" || !filepath.IsLocal(r.New.Path) {
			b.UnreachableModule = r.Old.Path
			break
		}
	}
	return b, nil
}

var minorVersionPattern = regexp.MustCompile(`^\d+\.\d+`)

// findMainPackage returns the package that the Dockerfile must build, such as ./cmd/shop. It prefers runningPackage, the import path of the
// running binary. If root has no such package, it returns the package that contains the list of modules.
func findMainPackage(root, goModule, runningPackage string) (string, error) {
	if below, ok := strings.CutPrefix(runningPackage, goModule); ok {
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

// VendorDir returns the folder in which the user is told to vendor the dependencies for the Docker build. The folder is inside
// OutputDir where possible, because a vendor folder beside go.mod would affect every go command.
func (b dockerBuildInfo) VendorDir() string {
	if !filepath.IsLocal(b.OutputDir) {
		return "vendor"
	}
	return path.Join(b.OutputDir, "vendor")
}

var (
	// ignoredPaths matches what the fixed patterns of Dockerfile.dockerignore exclude.
	ignoredPaths  = regexp.MustCompile(`(^|/)(holon-data|\.env)|^[^/]*\.(key|pem)$|^bin/`)
	globCharacter = regexp.MustCompile(`[\\*?[]`)
)

// DockerignorePatterns returns patterns that keep embedded files in the Docker build context, and exclude the secrets, manifests and
// compose files. The patterns do not exclude all of OutputDir, because that folder may contain source code too.
func (b dockerBuildInfo) DockerignorePatterns() (patterns []string) {
	for _, file := range b.embeddedFiles {
		if ignoredPaths.MatchString(file) {
			patterns = append(patterns, "!"+globCharacter.ReplaceAllString(file, `\$0`))
		}
	}
	if !filepath.IsLocal(b.OutputDir) {
		return patterns
	}
	dir := globCharacter.ReplaceAllString(b.OutputDir+"/", `\$0`)
	for _, name := range []string{"secrets", "kubernetes", "compose*.yaml", ".update*"} {
		patterns = append(patterns, strings.TrimPrefix(dir, "./")+name)
	}
	return patterns
}
