package scaffold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// HolonSource is the location of holon's source code, for the replace directive in a program's go.mod. If Version is empty, Path is a
// local folder. Otherwise Path is a git repository.
type HolonSource struct {
	Path, Version string
	// Link makes go.mod refer to the folder where it is. Otherwise the folder's source is copied into the program.
	Link bool
	// repository is set instead of the other fields if the source is cloned and then copied.
	repository *gitRepository
}

// remoteSourcePattern matches a git repository with a version, in the form HOST/PATH@VERSION.
var remoteSourcePattern = regexp.MustCompile(`^([a-zA-Z0-9-]+(?:\.[a-zA-Z0-9-]+)+(?::\d+)?(?:/[\w.~-]+)+)@([\w.+/-]+)$`)

// ParseHolonSource parses a source that the user has typed: HOST/PATH@VERSION, a folder with holon's source, or a git repository.
func ParseHolonSource(text string, link bool) (HolonSource, error) {
	if found := remoteSourcePattern.FindStringSubmatch(text); found != nil {
		return HolonSource{Path: found[1], Version: found[2]}, nil
	}
	folder, err := filepath.Abs(text)
	if err != nil {
		return HolonSource{}, err
	}
	if goModule, _ := readGoModulePath(folder); goModule == "holon" {
		return HolonSource{Path: folder, Link: link}, nil
	}
	repository := parseGitRepository(text)
	if repository == nil {
		return HolonSource{}, fmt.Errorf("%q is neither a folder with holon's source nor a git repository, such as https://git.example.com/team/holon.git@v1.2.0", text)
	} else if link {
		return HolonSource{}, errors.New("--link needs a folder with holon's source: clone the repository first, or leave out --link")
	}
	return HolonSource{repository: repository}, nil
}

// CopyDir is the folder of a program that holds its copy of holon. With that copy, every clone of the program builds.
const CopyDir = "third_party/holon"

// copyMarker is the file that tells a copy from a clone of holon, which may hold someone's work and must not be replaced.
const copyMarker = "COPIED.txt"

// UseHolon makes the Go module in dir use holon from the given source, instead of any earlier one. It then runs go mod tidy, which may
// download dependencies. The output of the go command is written to log. After an error, the Go module is as it was.
func UseHolon(ctx context.Context, dir string, holon HolonSource, log io.Writer) (err error) {
	if goModule, err := readGoModulePath(dir); err != nil || goModule == "holon" {
		return cmp.Or(err, errors.New("this is the folder of holon itself: change to the folder of your program"))
	}
	if holon.repository != nil {
		if holon.Path, err = os.MkdirTemp("", "holon-get-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(holon.Path)) }()
		if err := holon.repository.checkOutHolon(ctx, holon.Path, log); err != nil {
			return err
		}
	}
	replacement := holon.Path + "@" + holon.Version
	switch {
	case holon.Version != "":
	case holon.Link:
		if replacement, err = relativeSlashPath(dir, holon.Path); err != nil {
			return err
		} else if !strings.HasPrefix(replacement, "../") {
			replacement = "./" + replacement
		}
	default:
		return replaceCopy(ctx, filepath.Join(dir, CopyDir), holon.Path, func() error { return editGoMod(ctx, dir, "./"+CopyDir, log) })
	}
	return editGoMod(ctx, dir, replacement, log)
}

// editGoMod writes the replace directive for holon, and runs go mod tidy. If that fails, it restores go.mod. go.sum needs no repair,
// because go mod tidy writes it only on success.
func editGoMod(ctx context.Context, dir, replacement string, log io.Writer) error {
	goMod := filepath.Join(dir, "go.mod")
	before, err := os.ReadFile(goMod)
	if err != nil {
		return err
	}
	const tool = "-tool=holon/cmd/generate" // without this, go mod vendor would leave out the generator
	for _, args := range [][]string{{"mod", "edit", "-require=holon@v0.0.0", "-replace=holon=" + replacement, tool}, {"mod", "tidy"}} {
		c := exec.CommandContext(ctx, "go", args...)
		c.Dir = dir
		c.Stdout, c.Stderr = log, log
		if err := c.Run(); err != nil {
			return errors.Join(fmt.Errorf("go %s: %w; go.mod is unchanged", strings.Join(args, " "), err), os.WriteFile(goMod, before, 0o644))
		}
	}
	return nil
}

// replaceCopy copies holon's source to the folder to, and then calls use. It removes an earlier copy only after both have succeeded.
func replaceCopy(ctx context.Context, to, from string, use func() error) (err error) {
	_, missing := os.Lstat(to)
	if _, err := os.Stat(filepath.Join(to, copyMarker)); missing == nil && err != nil {
		return fmt.Errorf("%s exists, but get has not made it: move it away, or use it as it is with --link", to)
	}
	staging := filepath.Join(filepath.Dir(to), ".holon-get")
	next, earlier := filepath.Join(staging, "next"), filepath.Join(staging, "earlier")
	if err := os.RemoveAll(staging); err != nil { // an interrupted run may have left it
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(staging)) }()
	if err := copySource(ctx, next, from); err != nil {
		return fmt.Errorf("copy holon from %s: %w", from, err)
	}
	if missing == nil {
		if err := os.Rename(to, earlier); err != nil {
			return err
		}
	}
	if err = os.Rename(next, to); err == nil {
		err = use()
	}
	if err != nil && missing == nil {
		return errors.Join(err, os.RemoveAll(to), os.Rename(earlier, to))
	}
	return err
}

// copySource copies what a program needs of holon's folder. It leaves out the files that git ignores there, which may be secret.
func copySource(ctx context.Context, to, from string) error {
	listed, _ := exec.CommandContext(ctx, "git", "-C", from, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory").Output()
	ignored := strings.Split(string(listed), "\x00") // nothing, if from is not in a repository
	source := os.DirFS(from)
	err := fs.WalkDir(source, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		isNeeded := isNeededInCopy(source, name, d) && !slices.Contains(ignored, name) && !slices.Contains(ignored, name+"/")
		switch {
		case !isNeeded && d.IsDir():
			return fs.SkipDir
		case !isNeeded || d.IsDir():
			return nil
		}
		text, err := fs.ReadFile(source, name)
		if err == nil {
			err = writeBytes(filepath.Join(to, name), text)
		}
		return err
	})
	if err != nil {
		return err
	}
	return writeBytes(filepath.Join(to, copyMarker), []byte("This folder is a copy of holon. Do not edit it: the command get replaces it.\n"))
}

var (
	// copiedPaths matches what a program needs of holon's folder: the packages, the licence and the manual. Other files there may be
	// private, such as a node's data or keys, and a program commits its copy.
	copiedPaths = regexp.MustCompile(`^(go\.mod|go\.sum|LICENSE|README\.md|ARCHITECTURE\.md|(cluster|cmd|configs|docs|modules|transport)(/.*)?)$`)
	// omittedPaths matches the tests, examples and local files among them.
	omittedPaths = regexp.MustCompile(`_test\.go$|/(testdata|examples|systemtest|holon-data)$`)
)

// isNeededInCopy reports whether a file or folder of holon's source belongs into a program's copy.
func isNeededInCopy(source fs.FS, name string, d fs.DirEntry) bool {
	_, err := fs.Stat(source, name+"/go.mod")
	isOtherGoModule, isTemplate := err == nil, strings.Contains(name, "/"+moduleTemplatesDir) // a template has tests
	return copiedPaths.MatchString(name) && !strings.HasPrefix(d.Name(), ".") && !isOtherGoModule && (isTemplate || !omittedPaths.MatchString(name))
}
