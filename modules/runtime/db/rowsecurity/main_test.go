package rowsecurity_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errNoTenant = status.New(status.Internal, "no_tenant", "")

// policyOn returns the guide's statements for a table whose column tenant is a text.
func policyOn(table string) string {
	return fmt.Sprintf(`ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY;
		CREATE POLICY own_rows ON %[1]s USING (tenant = current_setting('app.tenant'));`, table)
}

// withTenants returns the parameters of a module with tenants and the given migrations. Its table plans is shared.
func withTenants(p moduledb.Params, migrations ...string) moduledb.Params {
	files := fstest.MapFS{}
	for i, up := range migrations {
		files[fmt.Sprint(i+1, "_step.sql")] = storagetest.Migration(up)
	}
	p.Migrations = files
	p.Tenant = "tenant"
	p.SharedTables = []string{"plans"}
	return p
}

func tryOpen(t testing.TB, p moduledb.Params) (*moduledb.DB, *sql.DB, error) {
	t.Helper()
	db, err := moduledb.New(p)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close(context.Background())) })
	handle := moduledb.SQL(db)
	return db, handle, db.Open(t.Context())
}

func open(t testing.TB, p moduledb.Params) *sql.DB {
	t.Helper()
	_, db, err := tryOpen(t, p)
	require.NoError(t, err)
	return db
}

// rowsOf returns each row of a statement as text.
func rowsOf(ctx context.Context, db sqlconn.DBTX, statement string, args ...any) (all []string, err error) {
	rows, err := db.QueryContext(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, _ := rows.Columns()
	for rows.Next() {
		values := make([]any, len(names))
		for i := range values {
			values[i] = new(sql.NullString)
		}
		if err := rows.Scan(values...); err != nil {
			return nil, err
		}
		var texts []string
		for _, v := range values {
			texts = append(texts, v.(*sql.NullString).String)
		}
		all = append(all, strings.Join(texts, "|"))
	}
	return all, rows.Err()
}
