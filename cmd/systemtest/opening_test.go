package systemtest

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestLongOpening starts a node on a store whose references take minutes to check, as after the migration of many rows: the
// process is alive and says what it does, and a signal ends it at once.
func TestLongOpening(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	start(t, dir).Stop()
	path := filepath.Join(dir, "order.db")
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	for _, statement := range []string{
		`CREATE TABLE many (id INTEGER PRIMARY KEY)`,
		`CREATE TABLE few (id TEXT PRIMARY KEY)`,
		`INSERT INTO few VALUES ('1000000')`,
		`INSERT INTO many (id) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT i FROM n`,
		// Each row has a megabyte to make before it can be looked up.
		`ALTER TABLE many ADD COLUMN refers TEXT AS (length(hex(zeroblob(500000 + id * 0)))) REFERENCES few (id)`,
		`UPDATE holon_store SET unchecked = 1`,
	} {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	require.NoError(t, db.Close())

	node := launch(t, dir)
	node.AwaitOutput("storage of order, checking references")
	recorded, err := admin.RecordedNodes(tested, dir)
	require.NoError(t, err)
	require.Len(t, recorded, 1)
	require.Len(t, admin.RespondingNodes(t.Context(), recorded), 1, "/livez answers")
	var r admin.ReadinessReply
	require.NoError(t, recorded[0].Get(t.Context(), "/readyz", &r))
	require.Equal(t, "not ready", r.Status)
	require.Contains(t, r.Faults["order"], "not open yet: checking references")
	require.Contains(t, r.Faults["node"], "starting: storage of order, checking references")
	require.Contains(t, verbIn(t, dir, exit.Failed, "health"), "checking references")
	require.Contains(t, verbIn(t, dir, exit.Failed, "why-not-ready", "order"), "checking references")
	require.Contains(t, verbIn(t, dir, exit.OK, "describe"), "checking references")
	node.Stop()

	db, err = sql.Open("sqlite", path)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `DROP TABLE many`)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	start(t, dir).Stop()
}
