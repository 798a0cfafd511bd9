package scaffold

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// ProgramOptions describes the new program that WriteProgram creates.
type ProgramOptions struct {
	// Dir is the folder to create the program in. It must be empty if it exists.
	Dir string
	// GoModulePath is the module path for go.mod. It defaults to the folder's name. FirstModule is the name of the holon module that
	// the program starts with.
	GoModulePath, FirstModule string
	Source                    HolonSource
}

// WriteProgram writes the files of a new program: main.go, go.mod, a Makefile, a .gitignore and a first module.
func WriteProgram(opts ProgramOptions) error {
	name := filepath.Base(opts.Dir)
	if opts.GoModulePath == "" {
		opts.GoModulePath = name
	}
	if opts.GoModulePath == "holon" || !regexp.MustCompile(`^[\w.~-]+(/[\w.~-]+)*$`).MatchString(opts.GoModulePath) {
		return fmt.Errorf("%q cannot be the path of a Go module: give one with --path, such as example.com/shop", opts.GoModulePath)
	}
	if entries, err := os.ReadDir(opts.Dir); err == nil && len(entries) > 0 {
		return fmt.Errorf("%s is not empty: choose a new folder", opts.Dir)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := validateModuleName(opts.Dir, opts.FirstModule, PlainModule); err != nil { // fail before writing any file
		return err
	}
	for from, to := range map[string]string{"main.go.txt": "main.go", "Makefile.txt": "Makefile", "gitignore.txt": ".gitignore"} {
		text, err := fs.ReadFile(templateFS, "templates/new-program/"+from)
		if err != nil {
			return err
		}
		if err := writeFile(filepath.Join(opts.Dir, to), strings.ReplaceAll(string(text), "PROGRAM", name)); err != nil {
			return err
		}
	}
	if err := writeFile(filepath.Join(opts.Dir, "go.mod"), "module "+opts.GoModulePath+"\n\ngo "+goLanguageVersion()+"\n"); err != nil {
		return err
	}
	_, err := AddModule(opts.Dir, opts.FirstModule, PlainModule)
	return err
}

// InitGitRepository runs git init in dir, unless dir is already inside a git repository. It makes no commit.
func InitGitRepository(ctx context.Context, dir string) error {
	if _, err := exec.LookPath("git"); err != nil {
		return errors.New("git is not installed")
	}
	checkRepo := exec.CommandContext(ctx, "git", "rev-parse", "--is-inside-work-tree")
	checkRepo.Dir = dir
	if checkRepo.Run() == nil {
		return nil
	}
	initRepo := exec.CommandContext(ctx, "git", "init", "-q")
	initRepo.Dir = dir
	if output, err := initRepo.CombinedOutput(); err != nil {
		return fmt.Errorf("git init: %w: %s", err, output)
	}
	return nil
}

// HolonSource is the location of holon's source code, for the replace directive in a program's go.mod. If Version is empty, Path is a
// local folder. Otherwise Path is a git repository.
type HolonSource struct{ Path, Version string }

// remoteSourcePattern matches a git repository with a version, in the form HOST/PATH@VERSION.
var remoteSourcePattern = regexp.MustCompile(`^([a-zA-Z0-9-]+(?:\.[a-zA-Z0-9-]+)+(?::\d+)?(?:/[\w.~-]+)+)@([\w.+/-]+)$`)

// ParseHolonSource parses the value of the flag --from, which is either HOST/PATH@VERSION or a folder with holon's source.
func ParseHolonSource(text string) (HolonSource, error) {
	if found := remoteSourcePattern.FindStringSubmatch(text); found != nil {
		return HolonSource{found[1], found[2]}, nil
	}
	folder, err := filepath.Abs(text)
	if err != nil {
		return HolonSource{}, err
	}
	goModule, err := readGoModulePath(folder)
	if err != nil || goModule != "holon" {
		return HolonSource{}, fmt.Errorf("%q is neither a folder with holon's source nor HOST/PATH@VERSION, such as git.example.com/team/holon@v1.2.0", text)
	}
	return HolonSource{Path: folder}, nil
}

// AddHolonDependency adds holon to the go.mod in dir, and runs go mod tidy, which may download dependencies. The output of the go
// command is written to log.
func AddHolonDependency(ctx context.Context, dir string, holon HolonSource, log io.Writer) error {
	replacement := holon.Path
	if holon.Version != "" {
		replacement += "@" + holon.Version
	} else if relativePath, err := filepath.Rel(dir, replacement); err == nil {
		if replacement = relativePath; !strings.HasPrefix(replacement, ".") {
			replacement = "./" + replacement
		}
	}
	const tool = "-tool=holon/cmd/generate" // without this, go mod vendor would leave out the generator
	for _, args := range [][]string{{"mod", "edit", "-require=holon@v0.0.0", "-replace=holon=" + replacement, tool}, {"mod", "tidy"}} {
		c := exec.CommandContext(ctx, "go", args...)
		c.Dir = dir
		c.Stdout, c.Stderr = log, log
		if err := c.Run(); err != nil {
			return fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
		}
	}
	return nil
}
