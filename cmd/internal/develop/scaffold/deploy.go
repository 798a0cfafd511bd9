package scaffold

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"holon/cmd/internal/terminal"
)

// Deployment says what Deploy writes files for.
type Deployment struct {
	// Root is the folder with the program's go.mod, and Dir gets the files.
	Root, Dir string
	// Name is the program's. Module and Package are the paths of its Go module and its main package, "" where its build does not say.
	Name, Module, Package string
	Modules               []Deployed
	// SplitGroups has the sorted module names of each workload in the split layout. Every module must be in exactly one group.
	SplitGroups [][]string
	// Brokers says that the program can have outlets and inlets.
	Brokers bool
	// StopTimeout is the longest time that a node takes to stop.
	StopTimeout time.Duration
	// Force replaces files that exist.
	Force bool
}

// Deployed is what the files must know of a module.
type Deployed struct {
	Name string
	// Data says that the module has a database.
	Data bool
	// Secrets are the module's secret settings: the variable of each, by its key.
	Secrets map[string]string
	// Required says that the module's settings are invalid by default. Every node checks them, so every node needs its secrets.
	Required bool
}

// Deploy writes a Dockerfile, compose files and Kubernetes manifests. It returns the text of their README, which says what to type
// next. Where one of the files exists, it writes none and returns an error that wraps fs.ErrExist.
func Deploy(d Deployment) (readme string, err error) {
	b, err := readBuild(d)
	if err != nil {
		return "", err
	}
	files, err := render(plan(d, b, false), plan(d, b, true))
	if err != nil {
		return "", err
	}
	names := slices.Sorted(maps.Keys(files))
	for _, name := range names {
		to := filepath.Join(d.Dir, name)
		if _, err := os.Lstat(to); err == nil && !d.Force {
			return "", fmt.Errorf("write %s: %w", to, fs.ErrExist)
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	for _, name := range names {
		if err := write(filepath.Join(d.Dir, name), files[name]); err != nil {
			return "", err
		}
	}
	return files["README.md"], nil
}

// render returns the text of each file by its path.
func render(one, split layout) (map[string]string, error) {
	templates, err := template.New("").Funcs(template.FuncMap{
		"quote": strconv.Quote,
		"sh":    shellPath,
	}).ParseFS(patterns, "templates/new-deploy/*.txt")
	if err != nil {
		return nil, err
	}
	files := make(map[string]string)
	add := func(to, from string, data any) {
		var out strings.Builder
		err = errors.Join(err, templates.ExecuteTemplate(&out, from+".txt", data))
		files[to] = out.String()
	}
	add("README.md", "README.md", one)
	add(".gitignore", "gitignore", one)
	add("Dockerfile", "Dockerfile", one)
	add("Dockerfile.dockerignore", "dockerignore", one)
	add("compose.yaml", "compose.yaml", one)
	add("compose.split.yaml", "compose.yaml", split)
	if one.Gateway {
		add("haproxy.cfg", "haproxy.cfg", one)
	}
	for folder, l := range map[string]layout{"kubernetes/all-in-one/": one, "kubernetes/split/": split} {
		for _, name := range []string{"kustomization.yaml", "namespace.yaml", "services.yaml", "network-policy.yaml"} {
			add(folder+name, name, l)
		}
		for _, w := range l.Workloads {
			add(folder+w.File, "deployment.yaml", map[string]any{"Layout": l, "Workload": w})
		}
	}
	return files, err
}

// shellPath is a path as one word of a command line. A single part stays as it is, because Go needs the ./ of a package.
func shellPath(first string, more ...string) string {
	if len(more) > 0 {
		first = path.Join(first, path.Join(more...))
	}
	return terminal.ShellQuote(first)
}
