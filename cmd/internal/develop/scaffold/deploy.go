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

// DeployOptions says what Deploy writes files for.
type DeployOptions struct {
	// ProgramDir is the folder with the program's go.mod, and Dir gets the files.
	ProgramDir, OutputDir string
	// ProgramName is the program's. Module and Package are the paths of its Go module and its main package, "" where its build does not say.
	ProgramName, GoModulePath, MainPackage string
	Modules                                []ModuleRequirements
	// SplitGroups has the sorted module names of each workload in the split layout. Every module must be in exactly one group.
	SplitGroups [][]string
	// HasBrokers says that the program can have outlets and inlets.
	HasBrokers bool
	// StopTimeoutSeconds is the longest time that a node takes to stop.
	StopTimeout time.Duration
	// Force replaces files that exist.
	Force bool
}

// ModuleRequirements is what the files must know of a module.
type ModuleRequirements struct {
	Name string
	// HasDatabase says that the module has a database.
	HasDatabase bool
	// SecretVariables are the module's secret settings: the variable of each, by its key.
	SecretVariables map[string]string
	// HasRequiredSettings says that the module's settings are invalid by default. Every node checks them, so every node needs its secrets.
	HasRequiredSettings bool
}

// WriteDeployFiles writes a Dockerfile, compose files and Kubernetes manifests. It returns the text of their README, which says what to type
// next. Where one of the files exists, it writes none and returns an error that wraps fs.ErrExist.
func WriteDeployFiles(d DeployOptions) (readme string, err error) {
	b, err := readDockerBuild(d)
	if err != nil {
		return "", err
	}
	files, err := renderDeployFiles(planLayout(d, b, false), planLayout(d, b, true))
	if err != nil {
		return "", err
	}
	names := slices.Sorted(maps.Keys(files))
	for _, name := range names {
		to := filepath.Join(d.OutputDir, name)
		if _, err := os.Lstat(to); err == nil && !d.Force {
			return "", fmt.Errorf("write %s: %w", to, fs.ErrExist)
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	for _, name := range names {
		if err := writeFile(filepath.Join(d.OutputDir, name), files[name]); err != nil {
			return "", err
		}
	}
	return files["README.md"], nil
}

// renderDeployFiles returns the text of each file by its path.
func renderDeployFiles(allInOne, split deployLayout) (map[string]string, error) {
	templates, err := template.New("").Funcs(template.FuncMap{
		"quote": strconv.Quote,
		"sh":    shellQuotePath,
	}).ParseFS(templateFS, "templates/new-deploy/*.txt")
	if err != nil {
		return nil, err
	}
	files := make(map[string]string)
	add := func(to, from string, data any) {
		var out strings.Builder
		err = errors.Join(err, templates.ExecuteTemplate(&out, from+".txt", data))
		files[to] = out.String()
	}
	add("README.md", "README.md", allInOne)
	add(".gitignore", "gitignore", allInOne)
	add("Dockerfile", "Dockerfile", allInOne)
	add("Dockerfile.dockerignore", "dockerignore", allInOne)
	add("compose.yaml", "compose.yaml", allInOne)
	add("compose.split.yaml", "compose.yaml", split)
	if allInOne.HasGateway {
		add("haproxy.cfg", "haproxy.cfg", allInOne)
	}
	for folder, l := range map[string]deployLayout{"kubernetes/all-in-one/": allInOne, "kubernetes/split/": split} {
		for _, name := range []string{"kustomization.yaml", "namespace.yaml", "services.yaml", "network-policy.yaml"} {
			add(folder+name, name, l)
		}
		for _, w := range l.Workloads {
			add(folder+w.File, "deployment.yaml", map[string]any{"Layout": l, "Workload": w})
		}
	}
	return files, err
}

// shellQuotePath is a path as one word of a command line. A single part stays as it is, because Go needs the ./ of a package.
func shellQuotePath(first string, more ...string) string {
	if len(more) > 0 {
		first = path.Join(first, path.Join(more...))
	}
	return terminal.ShellQuote(first)
}
