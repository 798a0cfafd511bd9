package systemtest

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/systemtest/testdata/workshop"
	"holon/modules/runtime/db/postgres/postgrestest"
)

// TestKeepReleaseWork writes the fixtures of a release for TestKeptReleasesFinishTheirWork, with a binary built from that release's commit.
// It runs only on demand, together with TestKeepRelease.
func TestKeepReleaseWork(t *testing.T) {
	if *keepReleaseFlag == "" {
		t.Skip("on demand: -keep-release RELEASE")
	}
	old := buildTestProgram(t, *keepReleaseFlag, "workshop", "Main(%q)")
	for _, d := range workshopDataOf(*keepReleaseFlag) {
		require.NoError(t, os.MkdirAll(d.file(""), 0o755))
		dir := t.TempDir()
		writeRecord(t, d.file("answers.json"), d.leaveWorkUnfinished(t, old, dir))
		writeArchive(t, dir, d.file("files.tar.gz"))

		run := func(args ...string) {
			out, err := d.program(old).Command(args...).CombinedOutput()
			require.NoError(t, err, "%s", out)
		}
		database := postgrestest.Database(t)
		run("db", "init", database)
		writeRecord(t, d.file("database.json"), d.leaveWorkUnfinished(t, old, t.TempDir(), "--database", database))
		for _, tenant := range d.tenants() {
			run("stage", database, tenant.valueFor("staged"))
		}
		writeDump(t, database, d.file("database.sql"))
	}
}

// openDeliveriesOfATenant counts the two runs that hang, and two events for each of the tasks claimed, postponed and paying-job.
const openDeliveriesOfATenant = 8

// leaveWorkUnfinished begins all tasks on a node of a release, and kills the node when none can go on.
func (d workshopData) leaveWorkUnfinished(t *testing.T, old, dir string, args ...string) workRecord {
	t.Helper()
	node := startProgram(t, d.program(old, workshop.StallVariable+"=1", "HOLON_DELIVERY_TIMEOUT=5m"), dir, args...)
	client, replies := &apiClient{t: t, url: node.URL}, make(map[string]json.RawMessage)
	for _, tenant := range d.tenants() {
		client.payAs(200, "ada", tenant.valueFor("payment"), 700)
		for _, task := range d.tasks() {
			replies[tenant.replyKey(task.name)] = client.beginTask(200, task.kind, task.name, tenant.valueFor(task.name)).body
			client.awaitTask(tenant, task.name, task.runBefore, task.before)
		}
	}
	// A finished delivery that the relay has not saved would run again once its receipt has expired.
	require.Eventually(t, func() bool {
		var backlog struct{ Items []struct{ Open int } }
		node.GetAdminJSON("/events/backlog", &backlog)
		open := 0
		for _, subscriber := range backlog.Items {
			open += subscriber.Open
		}
		return open == openDeliveriesOfATenant*len(d.tenants())
	}, time.Minute, 20*time.Millisecond)
	node.Kill()
	return workRecord{KilledAt: time.Now().UTC(), Replies: replies}
}
