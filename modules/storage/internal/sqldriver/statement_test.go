package sqldriver

import (
	"testing"

	"github.com/stretchr/testify/require"
)

var kinds = map[string]kind{
	"select 1": reads, " /* insert */ -- delete\n(SELECT 'update', \"into\", `delete`) ;; ": reads, "SELECT updated_at, $a$ ; delete $a$ FROM t": reads,
	`WITH a AS (SELECT E'\' delete') SELECT * FROM a`: reads, "EXPLAIN SELECT 1": reads,

	"": writes, "PRAGMA x": writes, "SELECT 1 FOR UPDATE": writes, "SELECT 1; DROP TABLE t": writes, "SELECT * INTO u FROM t": writes,
	"WITH a AS (DELETE FROM t RETURNING *) SELECT * FROM a": writes, "CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END": writes,

	"BEGIN": controls, "commit;": controls, "END": controls, "ROLLBACK": controls, "ROLLBACK TRANSACTION": controls, "ROLLBACK WORK a": controls,
	"SAVEPOINT": controls, "SAVEPOINT a; DELETE FROM t": controls, "; COMMIT": controls, "DELETE FROM t; COMMIT": controls,
	"DELETE FROM t; END": controls, "DELETE FROM t; ABORT": controls, "CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END; END": controls,

	"SAVEPOINT A": setsSavepoint, "RELEASE a": releasesSavepoint, `RELEASE SAVEPOINT "a";`: releasesSavepoint,
	"ROLLBACK TO a": rollsBackToSavepoint, "rollback transaction to savepoint `a`": rollsBackToSavepoint,
}

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range kinds {
		st := parse(text)
		require.Equal(t, want, st.kind, text)
		require.Equal(t, want != reads && want != writes && want != controls, st.savepoint == "a", text)
	}
}

func FuzzParse(f *testing.F) {
	for text := range kinds {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		require.Equal(t, parse(text).kind, parse("/* DELETE */ "+text).kind, "a comment changes nothing")
		require.NotEqual(t, reads, parse("DELETE FROM t; "+text).kind)
	})
}
