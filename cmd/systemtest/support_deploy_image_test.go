package systemtest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
	"github.com/stretchr/testify/require"
)

// dockerfileSteps returns the arguments of each instruction of one kind in the Dockerfile of a folder, without the instruction's flags.
func dockerfileSteps(t *testing.T, dir, instruction string) (steps []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "Dockerfile"))
	require.NoError(t, err)
	for _, found := range regexp.MustCompile(`(?m)^`+instruction+` (?:--\S+ )*(.*)$`).FindAllStringSubmatch(strings.ReplaceAll(string(text), "\\\n", ""), -1) {
		steps = append(steps, found[1])
	}
	require.NotEmpty(t, steps, instruction)
	return steps
}

// copyBuildContext returns a copy of a program's folder without the files that Docker would ignore.
func copyBuildContext(t *testing.T, root string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "deploy", "Dockerfile.dockerignore"))
	require.NoError(t, err)
	patterns, err := ignorefile.ReadAll(strings.NewReader(string(text)))
	require.NoError(t, err)
	matcher, err := patternmatcher.New(patterns)
	require.NoError(t, err)
	to := t.TempDir()
	require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		require.NoError(t, err)
		if isIgnored, err := matcher.MatchesOrParentMatches(name); isIgnored || err != nil || d.IsDir() {
			return err
		}
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(to, name)), 0o755))
		return os.Link(filepath.Join(root, name), filepath.Join(to, name))
	}))
	return to
}

// buildImage follows a program's Dockerfile with this machine's tools, but installs none. It returns a folder with the image's files, and
// the build's output and exit code.
func buildImage(t *testing.T, root string, env ...string) (image, output string, code int) {
	t.Helper()
	image, script := t.TempDir(), ""
	for _, command := range dockerfileSteps(t, filepath.Join(root, "deploy"), "RUN") {
		script += "(" + strings.ReplaceAll(command, "apt-get", "false") + ")\n"
	}
	for _, paths := range dockerfileSteps(t, filepath.Join(root, "deploy"), "COPY --from=build") {
		script += "cp -R " + strings.Replace(paths, " ", " "+image, 1) + "\n"
	}
	output, code = execInDir(t, copyBuildContext(t, root), env, "sh", "-ec", strings.ReplaceAll(script, " /out/", " "+t.TempDir()+"/"))
	return image, output, code
}
