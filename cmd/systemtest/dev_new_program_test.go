package systemtest

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// TestNewProgram checks that a program from holon new program and holon new module builds, passes its tests and runs on both engines.
// The program is outside the checkout, and gets holon from a git repository.
func TestNewProgram(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	home := t.TempDir()
	host := fmt.Sprintf("git%d.example.com", os.Getpid())
	source := filepath.Join(home, "holon.git")
	env := append(nodetest.CleanEnv(), "GOPRIVATE="+host, "GOFLAGS=-mod=mod "+os.Getenv("GOFLAGS"), "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://"+home+"/.insteadOf", "GIT_CONFIG_VALUE_0=https://"+host+"/team/",
		"GIT_AUTHOR_NAME=t", "GIT_AUTHOR_EMAIL=t@example.com", "GIT_COMMITTER_NAME=t", "GIT_COMMITTER_EMAIL=t@example.com")
	in := func(dir string, args ...string) string {
		t.Helper()
		c := exec.CommandContext(t.Context(), args[0], args[1:]...)
		c.Dir, c.Env = dir, env
		out, err := c.CombinedOutput()
		require.NoError(t, err, "%v: %s", args, out)
		return string(out)
	}
	cache := strings.TrimSpace(in(home, "go", "env", "GOMODCACHE"))
	t.Cleanup(func() { cleanModuleCache(t, cache, host) })

	copySource(t, filepath.Join("..", ".."), source)
	in(source, "git", "init", "-q", "-b", "main")
	in(source, "git", "add", "-A")
	in(source, "git", "commit", "-q", "-m", "holon")
	in(source, "git", "tag", "v1.2.3")

	out := in(home, binary, "new", "program", "shop", "--from", host+"/team/holon.git@v1.2.3", "--path", "example.com/shop")
	require.Contains(t, out, "cd shop && go run . dev")
	shop := filepath.Join(home, "shop")
	require.DirExists(t, filepath.Join(shop, ".git"))
	in(shop, binary, "new", "module", "gift-card")
	in(shop, binary, "new", "module", "time_window", "--plain")
	for _, migrations := range []string{"modules/gift-card/internal/store/migrations", "modules/time_window/migrations"} {
		addPostgresMigrations(t, filepath.Join(shop, migrations))
	}
	in(shop, "go", "test", "-vet=off", "./...") // vet would analyse all dependencies; make lint vets the patterns
	in(shop, "go", "build", "-ldflags", "-s -w", "-o", "shop", ".")

	node := startBinary(t, filepath.Join(shop, "shop"), t.TempDir())
	client := &apiClient{t: t, url: node.URL}
	for _, path := range []string{"/notes/", "/gift-cards", "/time_windows/"} {
		client.expect(201, "POST", path, `{"name":"first"}`)
		require.Contains(t, string(client.expect(200, "GET", path, "").body), `"name":"first"`)
	}
	node.Stop()

	database := postgrestest.Database(t)
	in(shop, "./shop", "db", "init", database)
	client.url = startBinary(t, filepath.Join(shop, "shop"), t.TempDir(), "--database", database).URL
	for _, path := range []string{"/notes/", "/gift-cards", "/time_windows/"} {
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

// copySource copies the source files of holon from a checkout.
func copySource(t *testing.T, from, to string) {
	t.Helper()
	for _, name := range []string{"go.mod", "go.sum", "cluster", "cmd", "configs", "modules", "transport"} {
		require.NoError(t, filepath.WalkDir(filepath.Join(from, name), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() && d.Name() == "testdata" && !strings.Contains(path, "scaffold") {
				return firstError(err, filepath.SkipDir)
			}
			rel, err := filepath.Rel(from, path)
			if err != nil || d.IsDir() {
				return err
			}
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			target := filepath.Join(to, rel)
			if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
				return err
			}
			return os.WriteFile(target, text, 0o644)
		}))
	}
}

func firstError(a, b error) error {
	if a != nil {
		return a
	}
	return b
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
