package rowsecurity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/tenanttables"
)

// FuzzRewrite requires that any text is read without a panic, and that a statement gets a filter only together with the need for a tenant.
func FuzzRewrite(f *testing.F) {
	f.Add(`WITH w AS (SELECT rowid FROM main . t NOT INDEXED) UPDATE OR REPLACE t AS x SET a = 1 FROM v, (t y) WHERE a IN t RETURNING *`)
	f.Add(`INSERT INTO t VALUES (1) ON CONFLICT DO UPDATE SET a = 2 WHERE a; CREATE TEMP TABLE u (a DEFAULT current_setting('app.tenant')::uuid)`)
	f.Add(`CREATE POLICY p ON t USING (a = CAST(NULLIF(current_setting('app.tenant'), '') AS int)); ALTER TABLE t RENAME a TO b`)
	f.Fuzz(func(t *testing.T, sql string) {
		s := Schema{
			declared:  Declarations{Tenant: "tenant", IsShared: func(string) bool { return false }},
			protected: map[string]*table{"t": {name: "t", policy: &tenanttables.Condition{Column: "tenant"}, hasRowid: true}},
			views:     map[string]string{"v": `CREATE VIEW v (a) AS SELECT a FROM t, v`},
		}
		if st := s.read(sql); st.filtered != sql {
			require.Equal(t, "t", st.table)
		}
		s.declared.Follow(sql)
		_, _ = s.declared.conditionOf("t") // most texts declare nothing that can be enforced
		_, _ = statementForSQLite(sql)     // its errors are refusals
	})
}
