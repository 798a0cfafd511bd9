package broker_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// resolveClassPath has Maven fetch the artifacts that testdata/java/pom.xml pins, and returns the paths of their jars.
var resolveClassPath = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "classpath")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	file := filepath.Join(dir, "classpath")
	maven := exec.Command("mvn", "--batch-mode", "--quiet", "--file", "testdata/java/pom.xml", "dependency:build-classpath", "-Dmdep.outputFile="+file)
	if out, err := maven.CombinedOutput(); err != nil {
		return "", fmt.Errorf("resolve the artifacts with Maven: %w\n%s", err, out)
	}
	classPath, err := os.ReadFile(file)
	return string(classPath), err
})

// javaCommand returns the unstarted command for a program of Kafka. args are options for the JVM, the main class, and its arguments.
func javaCommand(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	for _, program := range []string{"java", "mvn"} {
		if _, err := exec.LookPath(program); err != nil {
			skipNotInstalled(t, program, "apt-get install default-jre-headless maven")
		}
	}
	classPath, err := resolveClassPath()
	require.NoError(t, err)
	options := []string{"-Xmx768m", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}
	if _, isBenchmark := t.(*testing.B); !isBenchmark {
		options = append(options, "-XX:TieredStopAtLevel=1") // the optimizing compiler would take most of a short run's CPU time
	}
	// setpriv ends the program even if the test process is killed.
	cmd := exec.Command("setpriv", slices.Concat([]string{"--pdeathsig", "KILL", "java"}, options, args)...)
	cmd.Env = append(os.Environ(), "CLASSPATH="+classPath)
	return cmd
}

// runJava runs a main class to its end, and returns its standard output.
func runJava(t testing.TB, input string, mainClass string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := javaCommand(t, append([]string{mainClass}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s %q:\n%s%s", mainClass, args, out, &stderr)
	return string(out)
}

// javaProperties are the settings of a Java program. No value may need escaping.
type javaProperties map[string]string

// write writes the settings to a new file, and returns its path.
func (p javaProperties) write(t testing.TB) string {
	t.Helper()
	var text bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(p)) {
		fmt.Fprintf(&text, "%s=%s\n", name, p[name])
	}
	file := filepath.Join(t.TempDir(), "settings.properties")
	require.NoError(t, os.WriteFile(file, text.Bytes(), 0o600))
	return file
}
