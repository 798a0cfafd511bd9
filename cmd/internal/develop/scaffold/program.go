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

// Params say what Program writes.
type Params struct {
	// Dir must not be there yet, or be empty.
	Dir string
	// Path is the program's Go module, "" for the folder's name. Module is the name of its first module.
	Path, Module string
	From         Source
}

// Program writes a repository with a program of holon's and a first module.
func Program(p Params) error {
	name := filepath.Base(p.Dir)
	if p.Path == "" {
		p.Path = name
	}
	if p.Path == "holon" || !regexp.MustCompile(`^[\w.~-]+(/[\w.~-]+)*$`).MatchString(p.Path) {
		return fmt.Errorf("%q cannot be the path of a Go module: give one with --path, such as example.com/shop", p.Path)
	}
	if there, err := os.ReadDir(p.Dir); err == nil && len(there) > 0 {
		return fmt.Errorf("%s is not empty: choose a new folder", p.Dir)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := checkName(p.Dir, p.Module, Plain); err != nil { // before the first write, so that the folder stays empty for another attempt
		return err
	}
	for from, to := range map[string]string{"main.go.txt": "main.go", "Makefile.txt": "Makefile", "gitignore.txt": ".gitignore"} {
		text, err := fs.ReadFile(patterns, "templates/new-program/"+from)
		if err != nil {
			return err
		}
		if err := write(filepath.Join(p.Dir, to), strings.ReplaceAll(string(text), "PROGRAM", name)); err != nil {
			return err
		}
	}
	if err := write(filepath.Join(p.Dir, "go.mod"), "module "+p.Path+"\n\ngo "+language()+"\n"); err != nil {
		return err
	}
	_, err := Module(p.Dir, p.Module, Plain)
	return err
}

// Repository makes a program's folder a git repository, without a commit. A folder that is part of one already stays so.
func Repository(ctx context.Context, dir string) error {
	if _, err := exec.LookPath("git"); err != nil {
		return errors.New("git is not installed")
	}
	within := exec.CommandContext(ctx, "git", "rev-parse", "--is-inside-work-tree")
	within.Dir = dir
	if within.Run() == nil {
		return nil
	}
	made := exec.CommandContext(ctx, "git", "init", "-q")
	made.Dir = dir
	if said, err := made.CombinedOutput(); err != nil {
		return fmt.Errorf("git init: %w: %s", err, said)
	}
	return nil
}

// Source is where a program takes holon from: a folder, or a path and a version of a git repository.
type Source struct{ Path, Version string }

// remote is HOST/PATH@VERSION.
var remote = regexp.MustCompile(`^([a-zA-Z0-9-]+(?:\.[a-zA-Z0-9-]+)+(?::\d+)?(?:/[\w.~-]+)+)@([\w.+/-]+)$`)

// ReadSource understands what people give for it.
func ReadSource(text string) (Source, error) {
	if found := remote.FindStringSubmatch(text); found != nil {
		return Source{found[1], found[2]}, nil
	}
	folder, err := filepath.Abs(text)
	if err != nil {
		return Source{}, err
	}
	own, err := modulePath(folder)
	if err != nil || own != "holon" {
		return Source{}, fmt.Errorf("%q is neither a folder with holon's source nor HOST/PATH@VERSION, such as git.example.com/team/holon@v1.2.0", text)
	}
	return Source{Path: folder}, nil
}

// Require has Go write down what the program is made of. It fetches what is not on this machine yet, and says so to log.
func Require(ctx context.Context, dir string, from Source, log io.Writer) error {
	source := from.Path
	if from.Version != "" {
		source += "@" + from.Version
	} else if near, err := filepath.Rel(dir, source); err == nil {
		if source = near; !strings.HasPrefix(source, ".") {
			source = "./" + source
		}
	}
	const tool = "-tool=holon/cmd/generate" // so that go mod vendor keeps it
	for _, args := range [][]string{{"mod", "edit", "-require=holon@v0.0.0", "-replace=holon=" + source, tool}, {"mod", "tidy"}} {
		c := exec.CommandContext(ctx, "go", args...)
		c.Dir = dir
		c.Stdout, c.Stderr = log, log
		if err := c.Run(); err != nil {
			return fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
		}
	}
	return nil
}
