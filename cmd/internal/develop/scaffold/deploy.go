package scaffold

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"holon/cmd/internal/terminal"
)

// DeployOptions describes the program for which WriteDeployFiles writes the files.
type DeployOptions struct {
	// ProgramDir is the folder with the program's go.mod. OutputDir is the folder to write the files to.
	ProgramDir, OutputDir string
	// ProgramName names the units, the image and the Kubernetes objects. GoModulePath and MainPackage are import paths from the running
	// binary's build information. Both are empty if the binary has no such information.
	ProgramName, GoModulePath, MainPackage string
	Modules                                []ModuleRequirements
	// BuildTags are the running binary's, separated by commas.
	BuildTags string
	Settings  ImageSettings
	// Warnings say how the deployed program differs from the one that runs here. The README lists them.
	Warnings []string
	// SplitGroups lists the groups of modules for compose.split.yaml and kubernetes/split. Each group runs as a separate compose
	// service or Deployment. A group is a sorted list of module names, and every module must be in exactly one group.
	SplitGroups [][]string
	// StopTimeout is the longest time that a node takes to stop.
	StopTimeout time.Duration
	// Force allows existing files to be overwritten.
	Force bool
}

// ImageSettings holds the arguments of "holon config export", with which the Dockerfile copies the configuration file.
type ImageSettings struct {
	// File is the path of the file, or "none". It is empty if the program has no file yet.
	File          string
	Omitted, Kept []string
}

// ModuleRequirements describes the database and the secrets that a module needs when it is deployed.
type ModuleRequirements struct {
	// Name is empty for the requirements of the node itself.
	Name string
	// HasDatabase is true if the module stores data, so its replicas need the address of PostgreSQL.
	HasDatabase bool
	// Secrets has a file for each secret setting, and for each setting that points to a file. Their names are not yet set.
	Secrets []SecretFile
	// HasRequiredSettings is true if the module has invalid settings without its secrets. Every node then needs them,
	// because each node validates the settings of all modules.
	HasRequiredSettings bool
	// HasSurface is true if the module defines HTTP routes (a httpapi.Surface) that run on the gateway's node. These routes may read the
	// module's settings, so the gateway needs this module's secrets too.
	HasSurface bool
}

// WriteDeployFiles writes systemd units, a Dockerfile, compose files, Kubernetes manifests and a README with the next steps. It returns
// the README's text.
//
// If one of the files exists and d.Force is false, it writes nothing and returns an error that wraps fs.ErrExist. Even with d.Force, it
// leaves the override files as they are, and keeps the name of the Compose project.
func WriteDeployFiles(ctx context.Context, d DeployOptions) (readme string, err error) {
	b, err := readDockerBuildInfo(d)
	if err != nil {
		return "", err
	}
	if d.GoModulePath != "holon" { // holon's own code is known to work in the image
		embedded, warnings := inspectSource(ctx, d.ProgramDir, d.BuildTags)
		b.embeddedFiles = embedded
		d.Warnings = slices.Concat(d.Warnings, warnings)
	}
	allInOne := keepProjectName(newDeployLayout(d, b, false), d.OutputDir)
	split := keepProjectName(newDeployLayout(d, b, true), d.OutputDir)
	files, err := renderDeployFiles(allInOne, split)
	if err != nil {
		return "", err
	}
	names, err := filesToWrite(d, files)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		if err := writeFile(filepath.Join(d.OutputDir, name), files[name]); err != nil {
			return "", err
		}
	}
	if files["haproxy.cfg"] != "" {
		err = os.Chmod(filepath.Join(d.OutputDir, "haproxy.cfg"), 0o644) //nolint:gosec // HAProxy runs as another user, whatever the umask
	}
	return files["README.md"], err
}

var projectNamePattern = regexp.MustCompile(`(?m)^name:[ \t]*(\S.*?)\s*$`)

// keepProjectName gives a layout the project name of its compose file in dir, if that file exists. A team may have changed the name. If that
// change were lost, the next update would go to another deployment, such as production instead of staging.
func keepProjectName(l deployLayout, dir string) deployLayout {
	text, _ := os.ReadFile(filepath.Join(dir, l.ComposeFile()+".yaml")) // filesToWrite reports an unreadable file
	if found := projectNamePattern.FindSubmatch(text); found != nil {
		l.Project = string(found[1])
	}
	return l
}

// filesToWrite returns the names of the files that are missing, or that must be replaced. An unchanged file keeps its modification time,
// by which update.sh sees whether the proxy has read it.
func filesToWrite(d DeployOptions, files map[string]string) (names []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		to := filepath.Join(d.OutputDir, name)
		present, err := os.ReadFile(to)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			names = append(names, name)
		case err != nil:
			return nil, err
		case strings.HasSuffix(name, ".override.yaml"): // it belongs to the team
		case !d.Force:
			return nil, fmt.Errorf("write %s: %w", to, fs.ErrExist)
		case string(present) != files[name]:
			names = append(names, name)
		}
	}
	return names, nil
}

// renderDeployFiles executes the templates of the command "holon new deploy". It returns the text of each file, keyed by its path in
// the output folder.
func renderDeployFiles(allInOne, split deployLayout) (map[string]string, error) {
	templates, err := template.New("").Funcs(template.FuncMap{
		"quote": strconv.Quote,
		"join":  strings.Join,
		"sh":    shellQuotePath,
	}).ParseFS(templateFS, "templates/new-deploy/*.txt")
	if err != nil {
		return nil, err
	}
	// Both compose files get the same limit, so that a change of layout need not restart PostgreSQL.
	split.PostgresMaxConnections = max(allInOne.PostgresMaxConnections, split.PostgresMaxConnections)
	allInOne.PostgresMaxConnections = split.PostgresMaxConnections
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
	add("update.sh", "update.sh", allInOne)
	add("systemd/install.sh", "install.sh", allInOne)
	add("systemd/"+allInOne.ServiceName+".service", "systemd.service", allInOne)
	for _, l := range []deployLayout{allInOne, split} {
		add(l.ComposeFile()+".yaml", "compose.yaml", l)
		add(l.ComposeFile()+".override.yaml", "compose.override.yaml", l)
	}
	if allInOne.HasGateway {
		add("haproxy.cfg", "haproxy.cfg", allInOne)
		add("systemd/"+allInOne.ServiceName+".socket", "systemd.socket", allInOne)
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

// shellQuotePath joins its arguments into a path, and quotes the path for a shell. A single argument is not cleaned, because the go
// command needs the leading "./" of a package path.
func shellQuotePath(first string, more ...string) string {
	if len(more) > 0 {
		first = path.Join(first, path.Join(more...))
	}
	return terminal.ShellQuote(first)
}
