package systemtest

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

var (
	firstModulesBlock = regexp.MustCompile("(?s)<!-- first-modules -->\n```console\n(.*?)```")
	// fileBlock matches a block of code whose first line is a comment with the path of its file.
	fileBlock = regexp.MustCompile("(?s)```(?:go|sql)\n((?://|--) (modules/\\S+)\n.*?)```")
)

// TestFirstModules follows docs/first-modules.md, and sends the page's requests to the program.
func TestFirstModules(t *testing.T) {
	testenv.Slow(t)
	home := t.TempDir()
	in := commandRunner(t, nodetest.CleanEnv())
	shop, requests := writeFirstModules(t, home, in)
	in(shop, "go", "work", "init", ".", "third_party/holon") // in a workspace, the copy of holon comes from the build cache
	in(shop, "go", "build", "-ldflags", "-s -w", "-o", "shop", ".")

	node := startBinary(t, filepath.Join(shop, "shop"), t.TempDir())
	for _, c := range requests {
		require.Eventually(t, func() bool { // the event takes a moment
			return strings.TrimSpace(in(home, "sh", "-c", strings.ReplaceAll(c.line, "127.0.0.1:8080", node.URL))) == strings.TrimSpace(c.output)
		}, time.Minute, 20*time.Millisecond, "%s does not print %s", c.line, c.output)
	}
}

// commandRunner returns a function that runs a command in a folder, and returns its output. The command must succeed.
func commandRunner(t *testing.T, env []string) func(dir string, args ...string) string {
	return func(dir string, args ...string) string {
		t.Helper()
		c := exec.CommandContext(t.Context(), args[0], args[1:]...)
		c.Dir, c.Env = dir, env
		out, err := c.CombinedOutput()
		require.NoError(t, err, "%v: %s", args, out)
		return string(out)
	}
}

// TestNewProgram writes the program of docs/first-modules.md, and continues in a clone, as a teammate would. It changes holon's source
// to a git repository there, and checks that the other kinds of new modules build, pass their tests and run on both engines.
func TestNewProgram(t *testing.T) {
	testenv.Deep(t)
	home := t.TempDir()
	host := fmt.Sprintf("git%d.example.com", os.Getpid())
	source := filepath.Join(home, "holon.git")
	env := append(nodetest.CleanEnv(), "GOPRIVATE="+host, "GOFLAGS=-mod=mod "+os.Getenv("GOFLAGS"), "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://"+home+"/.insteadOf", "GIT_CONFIG_VALUE_0=https://"+host+"/team/",
		"GIT_AUTHOR_NAME=t", "GIT_AUTHOR_EMAIL=t@example.com", "GIT_COMMITTER_NAME=t", "GIT_COMMITTER_EMAIL=t@example.com")
	in := commandRunner(t, env)
	cache := strings.TrimSpace(in(home, "go", "env", "GOMODCACHE"))
	t.Cleanup(func() { cleanModuleCache(t, cache, host) })

	first, _ := writeFirstModules(t, home, in)
	in(first, "git", "add", "-A")
	in(first, "git", "commit", "-q", "-m", "shop")
	shop := filepath.Join(t.TempDir(), "shop")
	in(home, "git", "clone", "-q", first, shop)
	in(shop, "go", "list", "-mod=readonly", "-deps", ".") // the clone has every package; the build follows below

	require.NoError(t, os.Rename(filepath.Join(shop, "third_party", "holon"), source))
	in(source, "git", "init", "-q", "-b", "main")
	in(source, "git", "add", "-A")
	in(source, "git", "commit", "-q", "-m", "holon")
	in(source, "git", "tag", "v1.2.3")
	in(shop, binary, "get", host+"/team/holon.git@v1.2.3")

	in(shop, binary, "new", "module", "price")
	in(shop, binary, "new", "module", "gift-card", "--layers")
	in(shop, binary, "new", "module", "time_window", "--plain")
	for _, migrations := range []string{"modules/gift-card/internal/store/migrations", "modules/time_window/migrations"} {
		addPostgresMigrations(t, filepath.Join(shop, migrations))
	}
	in(shop, "go", "test", "-vet=off", "./modules/gift-card") // vet would analyse all dependencies; make lint vets the templates
	in(shop, "go", "build", "-ldflags", "-s -w", "-o", "shop", ".")

	node := startBinary(t, filepath.Join(shop, "shop"), t.TempDir())
	client := &apiClient{t: t, url: node.URL}
	require.Contains(t, string(client.expect(200, "GET", "/openapi.json", "").body), `"/prices/{name}"`)
	for _, path := range []string{"/gift-cards", "/time_windows/"} {
		client.expect(201, "POST", path, `{"name":"first"}`)
		require.Contains(t, string(client.expect(200, "GET", strings.TrimSuffix(path, "/")+"/1", "").body), `"name":"first"`)
	}
	node.Stop()

	database := postgrestest.Database(t)
	in(shop, "./shop", "db", "init", database)
	client.url = startBinary(t, filepath.Join(shop, "shop"), t.TempDir(), "--database", database).URL
	client.expect(200, "POST", "/sales", `{"sku":"book"}`)
	for _, path := range []string{"/gift-cards", "/time_windows/"} {
		client.expect(201, "POST", path, `{"name":"first"}`)
		client.expect(422, "POST", path, `{"name":"a\u0000b"}`)
	}
	client.expect(401, "POST", "/sessions", `{"email":"a\u0000b@example.com","password":"correct horse"}`)

	in(shop, "./shop", "new", "deploy")
	requireDockerfileBuilds(t, shop, func(command string) { in(shop, strings.Fields(command)...) })
}

// addPostgresMigrations adds a migration that only SQLite can run, and a folder postgres with all migrations for PostgreSQL.
func addPostgresMigrations(t *testing.T, migrations string) {
	t.Helper()
	require.NoError(t, os.CopyFS(filepath.Join(migrations, "..", "postgres"), os.DirFS(migrations)))
	require.NoError(t, os.Rename(filepath.Join(migrations, "..", "postgres"), filepath.Join(migrations, "postgres")))
	for folder, id := range map[string]string{".": "integer PRIMARY KEY AUTOINCREMENT", "postgres": "bigserial PRIMARY KEY"} {
		text := "-- +goose Up\nCREATE TABLE counted (id " + id + ");\n"
		require.NoError(t, os.WriteFile(filepath.Join(migrations, folder, "00002_counted.sql"), []byte(text), 0o600))
	}
}

// writeFirstModules writes the program of docs/first-modules.md below home, and returns its folder and the page's requests.
func writeFirstModules(t *testing.T, home string, in func(dir string, args ...string) string) (shop string, requests []documentedCommand) {
	t.Helper()
	source, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(source, "docs", "first-modules.md"))
	require.NoError(t, err)
	require.LessOrEqual(t, len(strings.Fields(string(page))), 1500)
	blocks := parseConsoleBlocks(t, firstModulesBlock, string(page))
	require.Len(t, blocks, 3)

	script, from := "", filepath.Join(home, "holon")
	require.NoError(t, os.Mkdir(from, 0o755))
	for _, c := range blocks[0].commands { // go run would link the program once more, only to run the same command
		script += strings.NewReplacer("./bin/holon", binary, "go run .", binary, "--from .", "--from "+source).Replace(c.line)
	}
	require.Contains(t, in(from, "sh", "-ec", script), "cd ../shop && go run . dev")
	shop = filepath.Join(home, "shop")
	files := fileBlock.FindAllStringSubmatch(string(page), -1)
	require.Len(t, files, 6)
	for _, f := range files {
		require.FileExists(t, filepath.Join(shop, f[2]))
		require.NoError(t, os.WriteFile(filepath.Join(shop, f[2]), []byte(f[1]), 0o600))
	}
	in(shop, strings.Fields(blocks[1].commands[0].line)...)
	return shop, blocks[2].commands
}

// cleanModuleCache removes the test's copy of holon from Go's module cache, because the next run uses the same version for other
// source.
func cleanModuleCache(t *testing.T, cache, host string) {
	t.Helper()
	infos, err := filepath.Glob(filepath.Join(cache, "cache", "vcs", "*.info"))
	require.NoError(t, err)
	gone := []string{filepath.Join(cache, host), filepath.Join(cache, "cache", "download", host)}
	for _, info := range infos {
		if text, err := os.ReadFile(info); err == nil && strings.Contains(string(text), host) {
			gone = append(gone, info, strings.TrimSuffix(info, ".info"), strings.TrimSuffix(info, ".info")+".lock")
		}
	}
	for _, path := range gone {
		_ = filepath.WalkDir(path, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				return os.Chmod(path, 0o755) // Go makes its cache read-only
			}
			return err
		})
		require.NoError(t, os.RemoveAll(path))
	}
}
