package systemtest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/storage/postgres/postgrestest"
)

var keepAs = flag.String("keep-release", "", "the release of which TestKeepRelease makes testdata/releases/RELEASE")

// kept is what a release answered, for later ones to answer too.
type kept struct {
	Password string `json:"password"`
	// Key is an API key of the first user.
	Key    string           `json:"key"`
	Users  []map[string]any `json:"users"`
	Orders []map[string]any `json:"orders"`
	// Planned is nil for release 0.1, which was kept without the module reminder.
	Planned *planned `json:"planned"`
	// OpenSession and EndedSession are refresh tokens. They are empty for the releases before 0.3, which had no sessions.
	OpenSession  string `json:"open_session"`
	EndedSession string `json:"ended_session"`
}

func releaseFolder(release string) string { return filepath.Join("testdata", "releases", release) }

// setting is a line of the reference that would set something.
var setting = regexp.MustCompile(`(?m)^( *)#([a-z_]+:)`)

// TestKeepRelease makes what a release leaves behind, with its own binary: the data dir of a node that was killed while events
// and timers waited, a backup, a continuous backup, two nodes after a move, a certificate, a PostgreSQL dump, a configuration with
// every setting, and what it had answered. It runs on demand; docs/releases.md has the command.
func TestKeepRelease(t *testing.T) {
	if *keepAs == "" {
		t.Skip("on demand: -keep-release RELEASE")
	}
	old := buildRelease(t, *keepAs)
	release := func(args ...string) []byte { return runBinary(t, old, args...) }
	root, folder := t.TempDir(), releaseFolder(*keepAs)
	dir, saved := filepath.Join(root, "data"), filepath.Join(root, "backup")
	continuous := filepath.Join(root, "continuous")
	require.NoError(t, os.Mkdir(continuous, 0o700))
	k, node := leaveBehind(t, old, dir, "--backup-to", continuous)
	node.backedUp()
	release("backup", "--to", saved, "--data-dir", dir, "--config", "none")
	require.Len(t, node.planned().Timers.Items, 2, "the overdue timer has fired too early")
	node.Kill()
	release("cluster", "bundle", "edge=gateway", "--ttl", "876000h", "--to", root, "--data-dir", dir, "--config", "none")

	release("restore", "--from", saved, "--data-dir", filepath.Join(root, "source"), "--config", "none")
	source, target := startMovers(t, old, root)
	source.Run("move", "order", "--to", target.Name)
	for _, n := range []*process{source, target} {
		n.Kill()
		// By the time that a test starts these nodes, their ports may belong to others.
		require.NoError(t, os.RemoveAll(filepath.Join(n.Dir, "nodes", n.Name, "peers.json")))
	}

	require.NoError(t, os.MkdirAll(folder, 0o755))
	settings := setting.ReplaceAll(release("config", "reference"), []byte("$1$2"))
	require.NoError(t, os.WriteFile(filepath.Join(folder, "holon.yaml"), settings, 0o644))
	k.write(t, filepath.Join(folder, "answers.json"))
	pack(t, root, filepath.Join(folder, "files.tar.gz"))
	database := postgrestest.Database(t)
	release("db", "init", database)
	k, node = leaveBehind(t, old, t.TempDir(), "--database", database)
	require.Len(t, node.planned().Timers.Items, 2, "the overdue timer has fired too early")
	node.Kill()
	dump, err := exec.CommandContext(t.Context(), "pg_dump", "--no-owner", "--inserts", database).Output()
	require.NoError(t, err)
	dump = regexp.MustCompile(`(?m)^(--.*|\\.*|)\n`).ReplaceAll(dump, nil) // comments, and what only psql understands
	require.NoError(t, os.WriteFile(filepath.Join(folder, "database.sql"), dump, 0o644))
	k.write(t, filepath.Join(folder, "database.json"))
}

// startMovers starts the source and the target of a move, with the flags that they had before it.
func startMovers(t *testing.T, path, root string) (source, target *process) {
	t.Helper()
	source = startBinary(t, path, filepath.Join(root, "source"))
	return source, startBinary(t, path, filepath.Join(root, "target"), "--name", "target", "-m", "none", "--join", source.GossipAddr())
}

// leaveBehind has a node of a release do all that leaves something, and returns what it answered. Events wait when it returns.
func leaveBehind(t *testing.T, old, dir string, args ...string) (kept, *process) {
	t.Helper()
	release := func(args ...string) []byte { return runBinary(t, old, args...) }
	node := startBinary(t, old, dir, args...)

	k := kept{Password: "correct horse"}
	ada, bob := &person{t: t, url: node.URL}, &person{t: t, url: node.URL}
	ada.register("ada@example.com")
	bob.register("bob@example.com")
	release("user", "promote", "ada@example.com", "--data-dir", dir, "--config", "none")
	ada.signIn("ada@example.com")
	out := release("apikey", "create", "--owner", "ada@example.com", "--name", "kept", "--scope", "module:order", "--data-dir", dir, "--config", "none")
	k.Key = string(regexp.MustCompile(`holon_[a-z0-9]+_[a-z0-9]+`).Find(out))
	first := ada.ask(201, "POST", "/orders", oneBook)
	ada.ask(200, "POST", "/orders/"+first.field(t, "id")+"/confirm", "")
	second := bob.ask(201, "POST", "/orders", oneBook)
	bob.ask(200, "POST", "/orders/"+second.field(t, "id")+"/cancel", "")
	const signIn = `{"email":"bob@example.com","password":"correct horse"}`
	k.OpenSession = bob.refresh(200, bob.ask(201, "POST", "/sessions", signIn).field(t, "refresh_token")).field(t, "refresh_token")
	ended := bob.ask(201, "POST", "/sessions", signIn)
	k.EndedSession = ended.field(t, "refresh_token")
	bob.ask(204, "DELETE", "/sessions/"+ended.field(t, "session_id"), "")
	k.Planned = new(plan(t, ada, node))
	node.AwaitDelivered()
	release("drain", node.Name, "--data-dir", dir, "--config", "none") // from here on events wait
	bob.ask(201, "POST", "/orders", oneBook)
	bob.ask(201, "POST", "/orders", oneBook)
	require.NoError(t, json.Unmarshal(ada.ask(200, "GET", "/users", "").raw, &struct {
		Items *[]map[string]any `json:"items"`
	}{&k.Users}))
	require.NoError(t, json.Unmarshal(ada.ask(200, "GET", "/orders", "").raw, &struct {
		Items *[]map[string]any `json:"items"`
	}{&k.Orders}))
	ada.remind("overdue", time.Now().Add(10*time.Second)) // its time comes when the node is dead
	return k, node
}

func (k *kept) write(t *testing.T, path string) {
	t.Helper()
	answers, err := json.MarshalIndent(k, "", "  ")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, append(answers, '\n'), 0o644))
}

// pack writes a folder into an archive.
func pack(t *testing.T, root, to string) {
	t.Helper()
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	require.NoError(t, err)
	w := tar.NewWriter(z)
	require.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(root, path)
		if err == nil {
			err = w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content))})
		}
		if err == nil {
			_, err = w.Write(content)
		}
		return err
	}))
	require.NoError(t, w.Close())
	require.NoError(t, z.Close())
	require.NoError(t, os.WriteFile(to, b.Bytes(), 0o644))
}
