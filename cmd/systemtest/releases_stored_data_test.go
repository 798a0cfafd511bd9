package systemtest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/topology"
	"holon/cmd/internal/datadir/moves"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// unpackRelease extracts the files that a release wrote into a new folder. It returns the folder and the recorded responses.
func unpackRelease(t *testing.T, release string) (dir string, k releaseRecord) {
	t.Helper()
	readRecord(t, filepath.Join(releaseFolder(release), "answers.json"), &k)
	return unpackArchive(t, filepath.Join(releaseFolder(release), "files.tar.gz")), k
}

// unpackArchive extracts a result of writeArchive into a new folder.
func unpackArchive(t *testing.T, archive string) (dir string) {
	t.Helper()
	f, err := os.Open(archive)
	require.NoError(t, err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	require.NoError(t, err)
	dir = t.TempDir()
	for files := tar.NewReader(z); ; {
		head, err := files.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		require.NoError(t, err)
		content, err := io.ReadAll(files)
		require.NoError(t, err)
		path := filepath.Join(dir, filepath.FromSlash(head.Name))
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, content, 0o600))
	}
}

// mailServerSetting matches the lines of user.mail that the upgrade steps delete.
var mailServerSetting = regexp.MustCompile(`(?m)^    # HOLON_USER_MAIL_(SMTP|TLS|USERNAME|PASSWORD|FROM|HELO|TIMEOUT)\b.*\n.*\n`)

// upgradedSettings returns the path of a copy of a release's configuration, after the upgrade steps.
func upgradedSettings(t *testing.T, release string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(releaseFolder(release), "holon.yaml"))
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(path, mailServerSetting.ReplaceAll(text, nil), 0o600))
	return path
}

// TestKeptReleases checks that the current program reads all data that earlier releases wrote to testdata/releases.
func TestKeptReleases(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for release := range releaseCommits {
		settings := upgradedSettings(t, release)
		t.Run(release+"/data of a killed node", func(t *testing.T) {
			t.Parallel()
			dir, k := unpackRelease(t, release)
			node := startBinary(t, k.binary(t), filepath.Join(dir, "data"), "--config", settings)
			k.requireData(t, node)
			if k.Scheduled != nil {
				k.requireCertificateAccepted(t, node, filepath.Join(dir, "edge.pem"))
			}
		})
		backups := []string{"backup"}
		if release != "0.1" && release != "0.2" {
			backups = append(backups, "continuous")
			t.Run(release+"/moved module", func(t *testing.T) {
				t.Parallel()
				dir, k := unpackRelease(t, release)
				source, target := startMoveNodes(t, k.binary(t), dir)
				target.AwaitEventsDelivered()
				k.requireData(t, source)
				require.NoFileExists(t, filepath.Join(source.Dir, "order.db"), "the record of the move overrules the source's flags")
				source.RunCommand("move", "order", "--to", source.Name)
				target.Stop()
				(&apiClient{t: t, url: source.URL, token: k.Key}).expect(200, "GET", "/orders/"+k.Orders[len(k.Orders)-1]["id"].(string), "") // the key owner's order
			})
		}
		if !slices.Contains([]string{"0.1", "0.2", "0.3"}, release) {
			t.Run(release+"/restore after the move", func(t *testing.T) {
				t.Parallel()
				checkKeptTopology(t, release)
			})
		}
		for _, backup := range backups {
			t.Run(release+"/"+backup, func(t *testing.T) {
				t.Parallel()
				dir, k := unpackRelease(t, release)
				restored := filepath.Join(dir, "restored")
				runBinary(t, k.binary(t), "restore", "--config", "none", "--from", filepath.Join(dir, backup), "--data-dir", restored)
				k.requireDataAndSessions(t, "sqlite", filepath.Join(restored, "user.db"), "sessions", restored)
			})
		}
		if release == "0.1" {
			continue // this release had no PostgreSQL support
		}
		t.Run(release+"/database", func(t *testing.T) {
			t.Parallel()
			var k releaseRecord
			readRecord(t, filepath.Join(releaseFolder(release), "database.json"), &k)
			database := loadDump(t, filepath.Join(releaseFolder(release), "database.sql"))
			k.requireDataAndSessions(t, "pgx", database, `"user".sessions`, t.TempDir(), "--database", database)
		})
	}
}

// checkKeptTopology restores the backup that a release took after order had moved away. The data dir must record the same as the one
// that the release itself restored from that backup.
func checkKeptTopology(t *testing.T, release string) {
	dir, k := unpackRelease(t, release)
	runBinary(t, k.binary(t), "restore", "--config", "none", "--from", filepath.Join(dir, "source-backup"), "--data-dir", filepath.Join(dir, "restored"))
	for _, name := range []string{"source-restored", "restored"} {
		records, err := moves.Read(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Len(t, records, 1, name)
		require.Equal(t, []string{"order", "target"}, []string{records[0].Module, records[0].To}, name)
		origins, err := topology.ReadOrigins(filepath.Join(dir, name), []string{"user"})
		require.NoError(t, err)
		storeID, err := moduledb.RecordedStoreID(filepath.Join(dir, name), "user")
		require.NoError(t, err)
		require.Equal(t, storeID, origins["user"].StoreID, name)
		require.NotEmpty(t, origins["user"].Peers, name)
		require.False(t, origins["user"].ShouldReplaceDataOnNode("target"), name)
	}
}

// binary returns the current program with the modules that the release had.
func (k *releaseRecord) binary(t *testing.T) string {
	t.Helper()
	if k.Scheduled == nil {
		return binary
	}
	return reminderBinary(t)
}

// requireCertificateAccepted joins a gateway with a certificate that the release has issued. On loopback a node also accepts peers
// without one, so the proof is that it renews the certificate.
func (k *releaseRecord) requireCertificateAccepted(t *testing.T, node *process, bundle string) {
	t.Helper()
	edge := startBinary(t, k.binary(t), t.TempDir(), "--name", "edge", "-m", "gateway", "--bundle", bundle, "--join", node.GossipAddr())
	(&apiClient{t: t, url: edge.URL, token: k.Key}).expect(200, "GET", "/orders", "")
	text, err := os.ReadFile(bundle)
	require.NoError(t, err)
	old, err := trust.ParseBundle(text)
	require.NoError(t, err)
	renewed, err := old.Renew(t.Context(), new(net.Dialer).DialContext, node.GossipAddr())
	require.NoError(t, err)
	require.Equal(t, old.Subject, renewed.Subject)
}

// requireDataAndSessions starts a node on the data, checks its sessions, and calls requireData. No session lasts more than a year, so
// it first shifts the times of the sessions as if the release had just written them.
func (k *releaseRecord) requireDataAndSessions(t *testing.T, driver, database, table, dir string, args ...string) {
	t.Helper()
	if k.OpenSession != "" {
		db, err := sql.Open(driver, database)
		require.NoError(t, err)
		_, err = db.ExecContext(t.Context(), `UPDATE `+table+` SET used_at = $1, created_at = created_at - used_at + $1,
			expires_at = expires_at - used_at + $1, kept_until = kept_until - used_at + $1`, time.Now().UnixMicro())
		require.NoError(t, errors.Join(err, db.Close()))
	}
	node := startBinary(t, k.binary(t), dir, args...)
	if bob := (&apiClient{t: t, url: node.URL}); k.OpenSession != "" {
		bob.token = bob.refresh(200, k.OpenSession).field(t, "access_token")
		bob.expect(200, "GET", "/orders", "")
		require.Equal(t, "invalid_refresh_token", bob.refresh(401, k.EndedSession).field(t, "code"))
	}
	k.requireData(t, node)
}

func (p *apiClient) refresh(code int, token string) apiResponse {
	p.t.Helper()
	return p.expect(code, "POST", "/sessions/refresh", `{"refresh_token":"`+token+`"}`)
}

// requireData checks that a node returns all recorded data, and the counts that follow from it once the events are delivered.
func (k *releaseRecord) requireData(t *testing.T, node *process) {
	t.Helper()
	node.AwaitEventsDelivered()
	ada := &apiClient{t: t, url: node.URL}
	ada.signIn("ada@example.com")
	list := func(path string) (items []map[string]any) {
		require.NoError(t, json.Unmarshal(ada.expect(200, "GET", path, "").body, &struct {
			Items *[]map[string]any `json:"items"`
		}{&items}))
		return items
	}
	orders, users := list("/orders"), list("/users")
	require.Len(t, orders, len(k.Orders))
	count := map[any]float64{}
	for i, was := range k.Orders {
		for field, value := range was {
			require.Equal(t, value, orders[i][field], field)
		}
		if was["status"] != "cancelled" {
			count[was["user_id"]]++
		}
	}
	require.Len(t, users, len(k.Users))
	for i, was := range k.Users {
		for _, field := range []string{"id", "name", "email", "created_at"} {
			require.Equal(t, was[field], users[i][field], field)
		}
		require.InDelta(t, count[was["id"]], users[i]["order_count"], 0, "%v", users[i])
	}
	if k.Scheduled != nil {
		k.Scheduled.requirePreserved(t, ada, node, "overdue")
	}
	changed := ada.expect(200, "PUT", "/users/"+users[0]["id"].(string)+"/password", `{"current_password":"correct horse","password":"correct horse"}`)
	ada.refresh(200, changed.field(t, "refresh_token"))
	(&apiClient{t: t, url: node.URL, token: k.Key}).expect(200, "GET", "/orders", "") // a new password ends no API key
}

var keepReleaseFlag = flag.String("keep-release", "", "the release of which TestKeepRelease makes testdata/releases/RELEASE")

// releaseRecord has the responses of a release, which later releases must give for the same data.
type releaseRecord struct {
	Password string `json:"password"`
	// Key is an API key of the first user.
	Key    string           `json:"key"`
	Users  []map[string]any `json:"users"`
	Orders []map[string]any `json:"orders"`
	// Scheduled is nil for release 0.1, which was recorded without the module reminder.
	Scheduled *scheduledWork `json:"planned"`
	// OpenSession and EndedSession are refresh tokens. They are empty for the releases before 0.3, which had no sessions.
	OpenSession  string `json:"open_session"`
	EndedSession string `json:"ended_session"`
}

func releaseFolder(release string) string { return filepath.Join("testdata", "releases", release) }

// commentedSetting matches a setting that is commented out in the reference configuration.
var commentedSetting = regexp.MustCompile(`(?m)^( *)#([a-z_]+:)`)

// TestKeepRelease writes the fixtures of a release for TestKeptReleases, with that release's binary. It runs only on demand;
// CONTRIBUTING.md has the command.
//
// The fixtures are the data dir of a node that was killed while events and timers waited, a backup, a continuous backup, two nodes
// after a move, the source's backup and its restore, a certificate, a PostgreSQL dump, a configuration with every setting, and the
// responses.
func TestKeepRelease(t *testing.T) {
	if *keepReleaseFlag == "" {
		t.Skip("on demand: -keep-release RELEASE")
	}
	old := buildRelease(t, *keepReleaseFlag)
	release := func(args ...string) []byte { return runBinary(t, old, args...) }
	root, folder := t.TempDir(), releaseFolder(*keepReleaseFlag)
	dir, saved := filepath.Join(root, "data"), filepath.Join(root, "backup")
	continuous := filepath.Join(root, "continuous")
	require.NoError(t, os.Mkdir(continuous, 0o700))
	k, node := populateRelease(t, old, dir, "--backup-to", continuous)
	node.awaitBackedUp()
	release("backup", "--to", saved, "--data-dir", dir, "--config", "none")
	require.Len(t, node.readScheduledWork().Timers.Items, 2, "the overdue timer has fired too early")
	node.Kill()
	release("cluster", "bundle", "edge=gateway", "--ttl", "876000h", "--to", root, "--data-dir", dir, "--config", "none")

	release("restore", "--from", saved, "--data-dir", filepath.Join(root, "source"), "--config", "none")
	source, target := startMoveNodes(t, old, root)
	source.RunCommand("move", "order", "--to", target.Name)
	release("backup", "--to", filepath.Join(root, "source-backup"), "--data-dir", source.Dir, "--config", "none")
	release("restore", "--from", filepath.Join(root, "source-backup"), "--data-dir", filepath.Join(root, "source-restored"), "--config", "none")
	for _, n := range []*process{source, target} {
		n.Kill()
		// By the time that a test starts these nodes, their ports may belong to others.
		require.NoError(t, os.RemoveAll(filepath.Join(n.Dir, "nodes", n.Name, "peers.json")))
	}

	require.NoError(t, os.MkdirAll(folder, 0o755))
	settings := commentedSetting.ReplaceAll(release("config", "reference"), []byte("$1$2"))
	require.NoError(t, os.WriteFile(filepath.Join(folder, "holon.yaml"), settings, 0o644))
	writeRecord(t, filepath.Join(folder, "answers.json"), k)
	writeArchive(t, root, filepath.Join(folder, "files.tar.gz"))
	database := postgrestest.Database(t)
	release("db", "init", database)
	k, node = populateRelease(t, old, t.TempDir(), "--database", database)
	require.Len(t, node.readScheduledWork().Timers.Items, 2, "the overdue timer has fired too early")
	node.Kill()
	writeDump(t, database, filepath.Join(folder, "database.sql"))
	writeRecord(t, filepath.Join(folder, "database.json"), k)
}

// startMoveNodes starts the source and the target of a move, with the flags that they had before it.
func startMoveNodes(t *testing.T, path, root string) (source, target *process) {
	t.Helper()
	source = startBinary(t, path, filepath.Join(root, "source"))
	return source, startBinary(t, path, filepath.Join(root, "target"), "--name", "target", "-m", "none", "--join", source.GossipAddr())
}

// populateRelease starts a node of a release, makes it store every kind of data, and returns its responses. It leaves undelivered
// events.
func populateRelease(t *testing.T, old, dir string, args ...string) (releaseRecord, *process) {
	t.Helper()
	release := func(args ...string) []byte { return runBinary(t, old, args...) }
	node := startBinary(t, old, dir, args...)

	k := releaseRecord{Password: "correct horse"}
	ada, bob := &apiClient{t: t, url: node.URL}, &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	bob.register("bob@example.com")
	release("user", "promote", "ada@example.com", "--data-dir", dir, "--config", "none")
	ada.signIn("ada@example.com")
	out := release("apikey", "create", "--owner", "ada@example.com", "--name", "kept", "--scope", "module:order", "--data-dir", dir, "--config", "none")
	k.Key = string(regexp.MustCompile(`holon_[a-z0-9]+_[a-z0-9]+`).Find(out))
	first := ada.expect(201, "POST", "/orders", oneBookOrder)
	ada.expect(200, "POST", "/orders/"+first.field(t, "id")+"/confirm", "")
	second := bob.expect(201, "POST", "/orders", oneBookOrder)
	bob.expect(200, "POST", "/orders/"+second.field(t, "id")+"/cancel", "")
	const signIn = `{"email":"bob@example.com","password":"correct horse"}`
	k.OpenSession = bob.refresh(200, bob.expect(201, "POST", "/sessions", signIn).field(t, "refresh_token")).field(t, "refresh_token")
	ended := bob.expect(201, "POST", "/sessions", signIn)
	k.EndedSession = ended.field(t, "refresh_token")
	bob.expect(204, "DELETE", "/sessions/"+ended.field(t, "session_id"), "")
	k.Scheduled = new(createScheduledWork(t, ada, node))
	node.AwaitEventsDelivered()
	release("drain", node.Name, "--data-dir", dir, "--config", "none") // from here on events wait
	bob.expect(201, "POST", "/orders", oneBookOrder)
	bob.expect(201, "POST", "/orders", oneBookOrder)
	require.NoError(t, json.Unmarshal(ada.expect(200, "GET", "/users", "").body, &struct {
		Items *[]map[string]any `json:"items"`
	}{&k.Users}))
	require.NoError(t, json.Unmarshal(ada.expect(200, "GET", "/orders", "").body, &struct {
		Items *[]map[string]any `json:"items"`
	}{&k.Orders}))
	ada.remind("overdue", time.Now().Add(10*time.Second)) // comes due after the node is killed
	return k, node
}

func writeRecord(t *testing.T, path string, record any) {
	t.Helper()
	answers, err := json.MarshalIndent(record, "", "  ")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, append(answers, '\n'), 0o644))
}

func readRecord(t *testing.T, path string, record any) {
	t.Helper()
	raw, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(raw, record))
}

func writeDump(t *testing.T, database, path string) {
	t.Helper()
	dump, err := exec.CommandContext(t.Context(), "pg_dump", "--no-owner", "--inserts", database).Output()
	require.NoError(t, err)
	// Remove the comments with the empty lines around them, and what only psql understands. Other empty lines may be part of a value.
	dump = regexp.MustCompile(`(?m)^\n*(--.*|\\.*)\n+`).ReplaceAll(dump, nil)
	require.NoError(t, os.WriteFile(path, dump, 0o644))
}

// loadDump returns the address of a new database with a result of writeDump.
func loadDump(t *testing.T, path string) string {
	t.Helper()
	dump, err := os.ReadFile(path)
	require.NoError(t, err)
	database := postgrestest.Database(t)
	db, err := sql.Open("pgx", database)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), string(dump))
	require.NoError(t, errors.Join(err, db.Close()))
	return database
}

var hostField = regexp.MustCompile(`("\w*host": ?)"[^"]+"`)

// writeArchive writes a folder into an archive. In text files, it replaces the folder's path and the name of the machine.
func writeArchive(t *testing.T, root, to string) {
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
		if utf8.Valid(content) {
			content = hostField.ReplaceAll(bytes.ReplaceAll(content, []byte(root), []byte("/example")), []byte(`$1"example"`))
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
