package sqldriver

import (
	"testing"

	"github.com/stretchr/testify/require"
)

var kindByStatement = map[string]statementKind{
	"select 1": kindRead, " /* insert */ -- delete\n(SELECT 'update', \"into\", `delete`) ;; ": kindRead, "SELECT updated_at, $a$ ; delete $a$ FROM t": kindRead,
	`WITH a AS (SELECT E'\' delete') SELECT * FROM a`: kindRead, "EXPLAIN SELECT 1": kindRead,

	"": kindWrite, "PRAGMA x": kindWrite, "SELECT 1 FOR UPDATE": kindWrite, "SELECT 1; DROP TABLE t": kindWrite, "SELECT * INTO u FROM t": kindWrite,
	"WITH a AS (DELETE FROM t RETURNING *) SELECT * FROM a": kindWrite, "CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END": kindWrite,

	"BEGIN": kindTransactionControl, "commit;": kindTransactionControl, "END": kindTransactionControl, "ROLLBACK": kindTransactionControl, "ROLLBACK TRANSACTION": kindTransactionControl, "ROLLBACK WORK a": kindTransactionControl,
	"SAVEPOINT": kindTransactionControl, "SAVEPOINT a; DELETE FROM t": kindTransactionControl, "; COMMIT": kindTransactionControl, "DELETE FROM t; COMMIT": kindTransactionControl,
	"DELETE FROM t; END": kindTransactionControl, "DELETE FROM t; ABORT": kindTransactionControl, "CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END; END": kindTransactionControl,

	"SAVEPOINT A": kindSavepoint, "RELEASE a": kindRelease, `RELEASE SAVEPOINT "a";`: kindRelease,
	"ROLLBACK TO a": kindRollbackTo, "rollback transaction to savepoint `a`": kindRollbackTo,
}

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range kindByStatement {
		st := parseStatement(text)
		require.Equal(t, want, st.kind, text)
		require.Equal(t, want != kindRead && want != kindWrite && want != kindTransactionControl, st.savepoint == "a", text)
	}
}

func TestSessionChanges(t *testing.T) {
	t.Parallel()
	for want, texts := range map[[2]bool][]string{
		{false, false}: {
			"INSERT INTO asset_config VALUES (1, false)", "UPDATE temp SET temp = 1", "SELECT set_config('a.b', $1, TRUE)", "SET LOCAL a.b = 1",
			"PRAGMA foreign_keys = ON", "PRAGMA query_only", "SELECT temp.id FROM t AS temp",
		},
		{true, false}: {"CREATE TEMP TABLE s (id int); INSERT INTO t SELECT * FROM s"},
		{true, true}: {
			"SELECT set_config('a.b', $1, $2)", "SELECT 1; SET a.b = 1;", "PRAGMA recursive_triggers = ON; PRAGMA foreign_keys = ON",
			"PRAGMA foreign_keys = OFF", "CREATE TABLE temp.s (id int)",
		},
	} {
		for _, text := range texts {
			st := parseStatement(text)
			require.Equal(t, want, [2]bool{st.changesSession, st.endsWithChange}, text)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range kindByStatement {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		require.Equal(t, parseStatement(text).kind, parseStatement("/* DELETE */ "+text).kind, "a comment changes nothing")
		require.NotEqual(t, kindRead, parseStatement("DELETE FROM t; "+text).kind)
	})
}
