package scaffold

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
)

// machineDependencies matches code that finds something on a laptop which a container lacks.
var machineDependencies = []struct {
	code   *regexp.Regexp
	advice string
}{
	{regexp.MustCompile(`\b(http\.Dir|http\.ServeFile|os\.DirFS|ParseGlob|ParseFiles)\b|\bos\.(Open|ReadFile|ReadDir)\("[^"]*"\)`), "the image has only embedded files"},
	{regexp.MustCompile(`\bos\.(Create|WriteFile|OpenFile|MkdirAll)\b|"/tmp\b[^"]*"`), "a replica can write only to os.TempDir(), which an update empties"},
	{regexp.MustCompile(`\bos\.(Getenv|LookupEnv)\([^()\n]*\)`), "add the variable to the deploy files"},
	{regexp.MustCompile(`\bexec\.Command`), "the image has no other program"},
	{regexp.MustCompile(`\btime\.Local\b`), "that is UTC, unless you set TZ in the deploy files"},
	{regexp.MustCompile(`import "C"`), "the image is built without cgo, and so without this file"},
}

// inspectSource returns the files that the program in dir embeds, and a warning for each match of machineDependencies.
func inspectSource(ctx context.Context, dir, buildTags string) (embedded, warnings []string) {
	list := exec.CommandContext(ctx, "go", "list", "-e", "-find", "-tags="+buildTags, "-json=Dir,GoFiles,CgoFiles,EmbedFiles", "./...")
	list.Dir = dir
	out, err := list.Output()
	if err != nil {
		return nil, []string{fmt.Sprintf("go list has failed (%v), so check that Dockerfile.dockerignore excludes no embedded file", err)}
	}
	for packages := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct {
			Dir                           string
			GoFiles, CgoFiles, EmbedFiles []string
		}
		if packages.Decode(&p) != nil {
			return embedded, slices.Compact(warnings)
		}
		folder, _ := relativeSlashPath(dir, p.Dir) // the package is below dir
		for _, name := range p.EmbedFiles {
			embedded = append(embedded, path.Join(folder, name))
		}
		for _, name := range slices.Concat(p.GoFiles, p.CgoFiles) {
			text, _ := os.ReadFile(filepath.Join(p.Dir, name)) // the build reports an unreadable file
			for _, d := range machineDependencies {
				for _, found := range d.code.FindAll(text, -1) {
					warnings = append(warnings, fmt.Sprintf("%s uses %s: %s", path.Join(folder, name), found, d.advice))
				}
			}
		}
	}
}
