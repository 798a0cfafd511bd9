package dev

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"holon/cmd/internal/process"
	"holon/cmd/internal/terminal/exit"
)

// generatorPackage is holon's contract generator, the only code generator that holon dev runs. Other generators may be slow or
// missing, or write different output each time.
const generatorPackage = "holon/cmd/generate"

// builder runs the go command to generate and build the program. It also runs each new binary once, to read which modules and
// addresses the binary would use.
type builder struct {
	dir string
	env []string
	// goMod and goWork are the paths of go.mod and go.work. goWork is empty outside of a workspace.
	goMod, goWork string
	// pkg is the import path of the program's main package. flags are the flags for go build.
	pkg   string
	flags []string
	// binary is the path of the built program. The path is the same in every run of "holon dev", so that "go build" can skip linking
	// an unchanged program.
	binary string
	// binaryDir is the folder that holds the built program. It is empty until the main package is known.
	binaryDir string
}

// newBuilder finds the program's main package, and chooses the build flags and the path of the binary.
func newBuilder(ctx context.Context, o Options) (*builder, error) {
	if _, err := exec.LookPath("go"); err != nil {
		return nil, exit.Errorf("install Go, or run this binary as it is: holon run", "dev builds the program from its source, but the go command is not in PATH")
	}
	b := &builder{dir: o.Dir, env: o.Env}
	var env struct{ GOMOD, GOWORK, GOFLAGS string }
	if err := b.runCommandDecodeJSON(ctx, &env, "go", "env", "-json", "GOMOD", "GOWORK", "GOFLAGS"); err != nil {
		return nil, err
	}
	if b.goMod = env.GOMOD; env.GOWORK != "off" {
		b.goWork = env.GOWORK
	}
	buildInfo, ok := debug.ReadBuildInfo()
	if !ok {
		buildInfo = new(debug.BuildInfo)
	}
	if err := b.findMainPackage(ctx, o.Package, buildInfo.Path); err != nil {
		return nil, err
	}
	name := path.Base(b.pkg)
	if b.flags = []string{"-buildvcs=false"}; b.pkg == buildInfo.Path {
		name, b.flags = o.Name, append(b.flags, recordedBuildFlags(buildInfo)...)
	}
	// Omit the debug information, as go run does. Writing it takes much of the link time.
	if userFlags := env.GOFLAGS + strings.Join(b.flags, " "); !strings.Contains(userFlags, "-ldflags") && !strings.Contains(userFlags, "-gcflags") {
		b.flags = append(b.flags, "-ldflags=-s -w")
	}
	id := sha256.Sum256([]byte(o.Dir + "\x00" + b.pkg))
	b.binaryDir = filepath.Join(o.CacheDir, fmt.Sprintf("%x", id[:8]))
	b.binary = filepath.Join(b.binaryDir, name)
	if err := os.MkdirAll(b.binaryDir, 0o700); err != nil {
		return nil, fmt.Errorf("make a folder for the binary: %w", err)
	}
	return b, nil
}

// recordedBuildFlags returns the flags that a binary was built with, as far as Go records them.
func recordedBuildFlags(info *debug.BuildInfo) (flags []string) {
	for _, s := range info.Settings {
		if slices.Contains([]string{"-tags", "-race", "-trimpath", "-gcflags", "-ldflags"}, s.Key) {
			flags = append(flags, s.Key+"="+s.Value)
		}
	}
	return flags
}

// findMainPackage finds the main package to build, and stores its import path in b.pkg. If the user has requested no package, it tries
// the running binary's package, and then the working directory. The package must be in the user's own Go module or workspace, not in a
// dependency.
func (b *builder) findMainPackage(ctx context.Context, requested, runningPackage string) error {
	candidates := []string{runningPackage, "."}
	if requested != "" {
		candidates = []string{requested}
	}
	for _, candidate := range candidates {
		var p struct {
			Name, ImportPath string
			Module           struct{ Main bool }
		}
		err := b.runCommandDecodeJSON(ctx, &p, "go", "list", "-e", "-find", "-json=Name,ImportPath,Module", "--", candidate)
		if err == nil && p.Name == "main" && p.Module.Main {
			b.pkg = p.ImportPath
			return nil
		}
		if failed, ok := errors.AsType[*commandError](err); ok && b.goMod != os.DevNull { // for example, a mistake in go.mod
			return exit.Errorf("", "cannot find the program's source: %s", failed.output)
		}
	}
	return exit.Errorf("run it in your program's repository, or name the main package: holon dev ./cmd/NAME",
		"dev builds the program from its source, but found no main package of a Go module in %s", filepath.Join(b.dir, requested))
}

// generateContracts runs the contract generator in the given folders.
func (b *builder) generateContracts(ctx context.Context, dirs []string) error {
	generator := *b
	if i := slices.IndexFunc(b.flags, func(flag string) bool { return strings.HasPrefix(flag, "-tags=") }); i >= 0 {
		goFlags, err := b.runCommand(ctx, "go", "env", "GOFLAGS")
		if err != nil {
			return err
		}
		generator.env = append(slices.Clone(b.env), "GOFLAGS="+strings.TrimSpace(string(goFlags))+" "+b.flags[i]) // go generate would not pass a flag on
	}
	_, err := generator.runCommand(ctx, "go", append([]string{"generate", "-run", generatorPackage}, dirs...)...)
	return err
}

// build builds the program, and returns the binary's file info. The file stays the same (os.SameFile) if the program has not changed.
// A failed build leaves the old binary in place.
func (b *builder) build(ctx context.Context) (os.FileInfo, error) {
	if _, err := b.runCommand(ctx, "go", slices.Concat([]string{"build", "-o", b.binary}, b.flags, []string{b.pkg})...); err != nil {
		return nil, err
	}
	return os.Stat(b.binary)
}

// readStartupPlan runs the new binary with the arguments "dev --plan", which print the modules and addresses that it would use. It
// fails if the binary rejects the configuration.
func (b *builder) readStartupPlan(ctx context.Context, flags Flags) (p StartupPlan, err error) {
	out, err := b.runCommand(ctx, b.binary, flags.commandArgs("dev", "--plan")...)
	if err != nil {
		return p, err
	}
	_, plan, _ := bytes.Cut(out, []byte(planPrefix))
	if json.NewDecoder(bytes.NewReader(plan)).Decode(&p) != nil || len(p.Modules) == 0 {
		return p, fmt.Errorf("%s did not report its modules: its main function must call cmd.Main, and must not replace the command dev", b.pkg)
	}
	return p, nil
}

// runCommandDecodeJSON runs a command, and decodes its JSON output into result.
func (b *builder) runCommandDecodeJSON(ctx context.Context, result any, name string, args ...string) error {
	out, err := b.runCommand(ctx, name, args...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(out, result); err != nil {
		return fmt.Errorf("read the output of %s %s: %w", filepath.Base(name), args[0], err)
	}
	return nil
}

// commandError is the error of a command that has failed. Its text is the command's standard error.
type commandError struct{ output string }

func (f *commandError) Error() string { return f.output }

// runCommand runs a command, and returns its standard output. When ctx ends, the command and its children are killed.
func (b *builder) runCommand(ctx context.Context, name string, args ...string) ([]byte, error) {
	// Put the go command's temporary files next to the binary, so that go can replace the binary atomically. A canceled build then
	// cannot leave a partial binary.
	g, err := process.NewGroup(b.binaryDir, "holon-dev-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = g.Close() }() // the group's folder is temporary
	var stderr bytes.Buffer
	c := g.Command(ctx, name, args...)
	c.Dir, c.Env, c.Stderr = b.dir, append(slices.Clone(b.env), "GOTMPDIR="+g.Dir), &stderr
	out, err := c.Output()
	if _, exited := errors.AsType[*exec.ExitError](err); exited && stderr.Len() > 0 {
		return nil, &commandError{strings.TrimSpace(stderr.String())}
	}
	if err != nil {
		return nil, fmt.Errorf("run %s %s: %w", filepath.Base(name), args[0], err)
	}
	return out, nil
}
