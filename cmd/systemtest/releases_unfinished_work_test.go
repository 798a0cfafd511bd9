package systemtest

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/workshop"
	"holon/modules"
	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
	"holon/modules/storage/steps"
)

// unfinishedTasks lists the work that a release leaves in testdata/workshop. Each task has a tenant of the same name.
var unfinishedTasks = []struct {
	kind, name string
	// before are the effects that the release has had, and after are those that the current program must add.
	before, after       []string
	runBefore, runAfter steps.Status
	// needsAction is true if the work must wait for a request or an operator.
	needsAction bool
}{
	{"run", "sleeping", []string{"reserve"}, []string{"ship book"}, steps.Waiting, steps.Done, false},
	{"run", "mid-step", []string{"reserve", "begin charge"}, []string{"end charge", "ship book"}, steps.Running, steps.Done, false},
	{"run", "retrying", []string{"reserve"}, []string{"charge", "ship book"}, steps.Waiting, steps.Done, false},
	{"run", "undoing", []string{"reserve", "begin refund"}, []string{"end refund", "release"}, steps.Undoing, steps.Undone, false},
	{"run", "overdue", []string{"reserve"}, []string{"release"}, steps.Waiting, steps.Undone, false},
	{"run", "done", []string{"reserve", "ship book"}, nil, steps.Done, steps.Done, false},
	{"job", "claimed", []string{"begin first"}, []string{"end first", "second"}, "", "", false},
	{"job", "postponed", nil, []string{"first", "second"}, "", "", false},
	{"timer", "due", nil, []string{"fire"}, "", "", false},
	{"timer", "distant", nil, []string{"fire"}, "", "", true},
	{"run", "awaiting", []string{"reserve"}, []string{"ship approved book"}, steps.Waiting, steps.Done, true},
	{"run", "parked", []string{"reserve"}, []string{"charge", "ship book"}, steps.Parked, steps.Done, true},
	{"signal", "signalled", nil, []string{"reserve", "ship approved book"}, "", steps.Done, true},
}

// workRecord describes the data that a release has left in testdata/releases/RELEASE/work.
type workRecord struct {
	KilledAt time.Time `json:"killed_at"`
	// Replies has the response to the request of each task.
	Replies map[string]json.RawMessage `json:"replies"`
}

// TestKeptReleasesFinishTheirWork starts the current program on the data of a node that was killed in the middle of its work. Each run,
// job, timer and staged event must finish once, with its context values, and each repeated request must get its stored reply.
func TestKeptReleasesFinishTheirWork(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for release := range releaseCommits {
		if slices.Contains([]string{"0.1", "0.2", "0.3", "0.4"}, release) {
			continue // these had no flows and no context values
		}
		folder := filepath.Join(releaseFolder(release), "work")
		t.Run(release+"/SQLite", func(t *testing.T) {
			t.Parallel()
			var k workRecord
			readRecord(t, filepath.Join(folder, "answers.json"), &k)
			dir := unpackArchive(t, filepath.Join(folder, "files.tar.gz"))
			k.shiftTimes(t, "sqlite", filepath.Join(dir, "task.db"))
			k.requireWorkFinishes(t, dir)
		})
		t.Run(release+"/PostgreSQL", func(t *testing.T) {
			t.Parallel()
			var k workRecord
			readRecord(t, filepath.Join(folder, "database.json"), &k)
			database := loadDump(t, filepath.Join(folder, "database.sql"))
			k.shiftTimes(t, "pgx", database)
			client := k.requireWorkFinishes(t, t.TempDir(), "--database", database)
			client.awaitTask("staged", "", []string{"first", "second"})
		})
	}
}

// requireWorkFinishes starts a node on the data, and returns its client when all events are delivered.
func (k *workRecord) requireWorkFinishes(t *testing.T, dir string, args ...string) *apiClient {
	t.Helper()
	check := func(env ...string) (changes modules.ReleaseReport) {
		for _, f := range checkWorkshop(t, env, dir, args).Findings {
			if f.Level != "unchecked" { // the program declares none of its context values
				changes.Findings = append(changes.Findings, f)
			}
		}
		return changes
	}
	require.Empty(t, check().Findings)
	findings := check(workshop.NoTimerHandlerVariable + "=1").Findings
	require.Len(t, findings, 1, "the recorded declarations must show that a handler is gone")
	require.Contains(t, findings[0].Name, "task.due")
	require.True(t, findings[0].Fails())

	node := startBinary(t, "holon-workshop", dir, args...)
	client := &apiClient{t: t, url: node.URL}
	for _, task := range unfinishedTasks {
		require.JSONEq(t, string(k.Replies[task.name]), string(client.beginTask(200, task.kind, task.name, task.name).body), task.name)
		if task.needsAction {
			client.awaitTask(task.name, task.runBefore, task.before)
		} else {
			client.awaitTask(task.name, task.runAfter, slices.Concat(task.before, task.after))
		}
	}
	node.AwaitOutputMatch(`a job starts again.*task\.queued`) // only the release's claim shows that the job was running
	require.Equal(t, "idempotency_key_reused", client.beginTask(422, "timer", "due", "another tenant").field(t, "code"))
	require.Equal(t, "idempotency_key_reused", client.beginTask(422, "job", "due", "due").field(t, "code"))

	node.RunCommand("events", "due", "task.due", "distant", "--now")
	node.RunCommand("flows", "resume", "task.fulfil", "parked")
	client.expect(200, "POST", "/tasks/awaiting?kind=signal", "") // without values, so that the steps can only have those of the run
	client.expect(200, "POST", "/tasks/signalled?kind=run", "", "X-Tenant", "signalled")
	client.expect(200, "POST", "/tasks/done?kind=run", "", "X-Tenant", "done") // its key is still taken

	for range 2 { // the second round finds an effect that a late delivery has doubled
		for _, task := range unfinishedTasks {
			client.awaitTask(task.name, task.runAfter, slices.Concat(task.before, task.after))
		}
		node.AwaitEventsDelivered()
	}
	require.Empty(t, node.readScheduledWork().Timers.Items)
	return client
}

// checkWorkshop runs the command check of the current program.
func checkWorkshop(t *testing.T, env []string, dir string, args []string) (report modules.ReleaseReport) {
	t.Helper()
	var log lockedBuffer
	command := nodetest.Program{Path: "holon-workshop", Env: env}.Command(append([]string{"check", "-o", "json", "--config", "none", "--data-dir", dir}, args...)...)
	command.Stderr = &log
	out, err := command.Output() // it fails if it finds an unsafe change
	require.NoError(t, json.Unmarshal(out, &report), "%v: %s", err, &log)
	return report
}

// beginTask asks for work, with the task's name as the idempotency key.
func (p *apiClient) beginTask(code int, kind, name, tenant string) apiResponse {
	p.t.Helper()
	return p.expect(code, "POST", "/tasks/"+name+"?kind="+kind, "", "Idempotency-Key", name, "X-Tenant", tenant)
}

// awaitTask waits until a task's run has a status, and the task has exactly these effects, each with the task's context values.
func (p *apiClient) awaitTask(name string, run steps.Status, effects []string) {
	p.t.Helper()
	want := workshop.Progress{Run: run, Effects: []string{}}
	for _, text := range effects {
		want.Effects = append(want.Effects, fmt.Sprintf("%s for %s in %s", text, name, workshop.Locale))
	}
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		var got workshop.Progress
		require.NoError(p.t, json.Unmarshal(p.expect(200, "GET", "/tasks/"+name, "").body, &got))
		if got.Run == run && len(got.Effects) >= len(effects) || time.Since(began) > time.Minute {
			require.Equal(p.t, want, got, name)
			return
		}
	}
}

var jsonTime = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`)

// shiftTimes makes the data look as if its node had been killed two hours ago, whatever today's date is. The claims and the pauses have
// then ended, and the stored replies have not expired.
//
// It runs before the current program migrates the data, so it uses the tables of release 0.5 even when today's differ.
func (k *workRecord) shiftTimes(t *testing.T, driver, database string) {
	t.Helper()
	db, err := sql.Open(driver, database)
	require.NoError(t, err)
	defer db.Close()
	qualify := func(statement string) string {
		if driver == "sqlite" {
			return strings.ReplaceAll(statement, "task.", "")
		}
		return statement
	}
	execute := func(statement string, args ...any) {
		_, err := db.ExecContext(t.Context(), qualify(statement), args...)
		require.NoError(t, err, statement)
	}
	shift := time.Since(k.KilledAt) - 2*workshop.Pause
	for _, statement := range []string{
		`UPDATE task.stored_replies SET created_at = created_at + $1`,
		`UPDATE task.timers SET due = due + $1`,
		`UPDATE task.deliveries SET due = due + $1 WHERE due > 0`,
		`UPDATE task.holon_flow_runs SET since = since + $1`,
		`UPDATE task.holon_flow_runs SET expires = expires + $1 WHERE expires > 0`,
	} {
		execute(statement, shift.Microseconds())
	}
	for _, task := range unfinishedTasks {
		if task.kind != "run" {
			continue
		}
		var data string
		require.NoError(t, db.QueryRowContext(t.Context(), qualify(`SELECT data FROM task.holon_flow_runs WHERE key = $1`), task.name).Scan(&data))
		execute(`UPDATE task.holon_flow_runs SET data = $1 WHERE key = $2`, jsonTime.ReplaceAllStringFunc(data, func(text string) string {
			at, err := time.Parse(time.RFC3339Nano, text)
			require.NoError(t, err)
			return at.Add(shift).Format(time.RFC3339Nano)
		}), task.name)
	}
	if driver == "sqlite" {
		execute(`UPDATE holon_claims SET until = unixepoch('now', '-2 hours')`)
		return
	}
	for _, table := range []string{"task.holon_claims", "task.holon_nodes", "task.relays", "legacy.holon_nodes", "legacy.relays"} {
		execute(`UPDATE ` + table + ` SET until = now() - interval '2 hours'`)
	}
	// holon parks the runs of a schema that comes from a dump. Here the dump stands for a database that has stayed in place.
	execute(`UPDATE task.holon_flow_origin SET row_id = (SELECT tableoid::text || '/' || xmin::text FROM task.holon_flows_version ORDER BY id LIMIT 1)`)
}

// TestKeepReleaseWork writes the fixtures of a release for TestKeptReleasesFinishTheirWork, with a binary built from that release's commit.
// It runs only on demand, together with TestKeepRelease.
func TestKeepReleaseWork(t *testing.T) {
	if *keepReleaseFlag == "" {
		t.Skip("on demand: -keep-release RELEASE")
	}
	old := buildTestProgram(t, *keepReleaseFlag, "workshop", "Main(%q)")
	folder := filepath.Join(releaseFolder(*keepReleaseFlag), "work")
	require.NoError(t, os.MkdirAll(folder, 0o755))

	dir := t.TempDir()
	writeRecord(t, filepath.Join(folder, "answers.json"), leaveWorkUnfinished(t, old, dir))
	writeArchive(t, dir, filepath.Join(folder, "files.tar.gz"))

	database := postgrestest.Database(t)
	runBinary(t, old, "db", "init", database)
	writeRecord(t, filepath.Join(folder, "database.json"), leaveWorkUnfinished(t, old, t.TempDir(), "--database", database))
	runBinary(t, old, "stage", database)
	writeDump(t, database, filepath.Join(folder, "database.sql"))
}

// leaveWorkUnfinished begins all tasks on a node of a release, and kills the node when none can go on.
func leaveWorkUnfinished(t *testing.T, old, dir string, args ...string) workRecord {
	t.Helper()
	node := startProgram(t, nodetest.Program{Path: old, Env: []string{workshop.StallVariable + "=1", "HOLON_DELIVERY_TIMEOUT=5m"}}, dir, args...)
	client, replies := &apiClient{t: t, url: node.URL}, make(map[string]json.RawMessage)
	for _, task := range unfinishedTasks {
		replies[task.name] = client.beginTask(200, task.kind, task.name, task.name).body
		client.awaitTask(task.name, task.runBefore, task.before)
	}
	// A finished delivery that the relay has not saved would run again once its receipt has expired.
	require.Eventually(t, func() bool {
		var backlog struct{ Items []struct{ Open int } }
		node.GetAdminJSON("/events/backlog", &backlog)
		open := 0
		for _, subscriber := range backlog.Items {
			open += subscriber.Open
		}
		return open == 6 // two runs hang, and the tasks claimed and postponed have two events each
	}, time.Minute, 20*time.Millisecond)
	node.Kill()
	return workRecord{KilledAt: time.Now().UTC(), Replies: replies}
}
