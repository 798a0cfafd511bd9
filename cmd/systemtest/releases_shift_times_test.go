package systemtest

import (
	"database/sql"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/systemtest/testdata/workshop"
	"holon/modules/storage"
)

// shiftTimes makes the data look as if its node had been killed two hours ago, whatever today's date is. The claims and the pauses have
// then ended, and the stored replies have not expired.
//
// It runs before the current program migrates the data, so it uses the release's tables even when today's differ.
func (d workshopData) shiftTimes(t *testing.T, k workRecord, open func(module string) moduleData) {
	t.Helper()
	shift := time.Since(k.KilledAt) - 2*workshop.Pause
	task := open("task")
	defer task.db.Close()
	for _, statement := range []string{
		`UPDATE SCHEMA.stored_replies SET created_at = created_at + $1`,
		`UPDATE SCHEMA.timers SET due = due + $1`,
		`UPDATE SCHEMA.deliveries SET due = due + $1 WHERE due > 0`,
		`UPDATE SCHEMA.holon_flow_runs SET since = since + $1`,
		`UPDATE SCHEMA.holon_flow_runs SET expires = expires + $1 WHERE expires > 0`,
	} {
		task.execute(statement, shift.Microseconds())
	}
	task.shiftRuns(shift)
	if d.hasBank() {
		bank := open("bank")
		defer bank.db.Close()
		bank.execute(`UPDATE SCHEMA.stored_replies SET created_at = created_at + $1`, shift.Microseconds())
		if !bank.isSQLite {
			bank.endLeases("bank.holon_nodes")
		}
	}
	if task.isSQLite {
		task.execute(`UPDATE holon_claims SET until = unixepoch('now', '-2 hours')`)
		return
	}
	task.endLeases("task.holon_claims", "task.holon_nodes", "task.relays", "legacy.holon_nodes", "legacy.relays")
	// holon parks the runs of a schema that comes from a dump. Here the dump stands for a database that has stayed in place.
	task.execute(`UPDATE task.holon_flow_origin SET row_id = (SELECT tableoid::text || '/' || xmin::text FROM task.holon_flows_version ORDER BY id LIMIT 1)`)
}

// moduleData is a direct connection to a module's tables. In its statements, "SCHEMA." stands for the module's schema.
type moduleData struct {
	t        *testing.T
	db       *sql.DB
	module   string
	isSQLite bool
}

func openModuleData(t *testing.T, driver, database, module string) moduleData {
	t.Helper()
	db, err := sql.Open(driver, database)
	require.NoError(t, err)
	return moduleData{t, db, module, driver == "sqlite"}
}

func (m moduleData) qualify(statement string) string {
	if m.isSQLite {
		return strings.ReplaceAll(statement, "SCHEMA.", "")
	}
	return strings.ReplaceAll(statement, "SCHEMA.", m.module+".")
}

func (m moduleData) execute(statement string, args ...any) {
	m.t.Helper()
	_, err := m.db.ExecContext(m.t.Context(), m.qualify(statement), args...)
	require.NoError(m.t, err, statement)
}

func (m moduleData) endLeases(tables ...string) {
	m.t.Helper()
	for _, table := range tables {
		m.execute(`UPDATE ` + table + ` SET until = now() - interval '2 hours'`)
	}
}

var jsonTime = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`)

// shiftRuns shifts the times in the rows of runs. Their pages have a checksum and hold only the past, so they stay as they are.
func (m moduleData) shiftRuns(shift time.Duration) {
	m.t.Helper()
	type run struct{ key, data string }
	runs, err := storage.Select(m.t.Context(), m.db, func(r *run) []any { return []any{&r.key, &r.data} },
		m.qualify(`SELECT key, data FROM SCHEMA.holon_flow_runs`))
	require.NoError(m.t, err)
	for _, r := range runs {
		shifted := jsonTime.ReplaceAllStringFunc(r.data, func(text string) string {
			at, err := time.Parse(time.RFC3339Nano, text)
			require.NoError(m.t, err)
			return at.Add(shift).Format(time.RFC3339Nano)
		})
		m.execute(`UPDATE SCHEMA.holon_flow_runs SET data = $1 WHERE key = $2`, shifted, r.key)
	}
}
