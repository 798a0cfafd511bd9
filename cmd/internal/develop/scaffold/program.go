package scaffold

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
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
}

var majorVersionSuffix = regexp.MustCompile(`/v([2-9]|[1-9]\d+)$`)

// WriteProgram writes the files of a new program: main.go with its test, go.mod, a README, a Makefile, a .gitignore and a first
// module.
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
	if err := validateModuleName(opts.Dir, opts.FirstModule, DataModule); err != nil { // fail before writing any file
		return err
	}
	// Under go run, and so for the command new deploy, a program is named after its Go module.
	goRunName := path.Base(majorVersionSuffix.ReplaceAllString(opts.GoModulePath, ""))
	names := strings.NewReplacer("PROGRAM", name, "SERVICE", serviceName(goRunName))
	for _, file := range []string{"main.go", "main_test.go", "README.md", "Makefile", ".gitignore"} {
		text, err := fs.ReadFile(templateFS, "templates/new-program/"+strings.TrimPrefix(file, ".")+".txt")
		if err != nil {
			return err
		}
		if err := writeFile(filepath.Join(opts.Dir, file), names.Replace(string(text))); err != nil {
			return err
		}
	}
	if err := writeFile(filepath.Join(opts.Dir, "go.mod"), "module "+opts.GoModulePath+"\n\ngo "+goLanguageVersion()+"\n"); err != nil {
		return err
	}
	_, err := AddModule(opts.Dir, opts.FirstModule, DataModule)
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
