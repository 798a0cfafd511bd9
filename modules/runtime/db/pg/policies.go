package pg

import (
	"context"
	"slices"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/deploy/migrate"
)

// policyRule chooses the setting row_security for each migration. It is off, so that a statement fails if a policy would hide rows from it.
// PostgreSQL then also refuses statements that would miss nothing, so there are two exceptions:
//
//   - a file that only defines things, such as a function that names a protected table;
//   - a new installation, which repeats migrations that may be older than this rule. There a file fails only if it works on rows, names no
//     tenant, and a protected table has rows.
type policyRule struct {
	schema            string
	isNewInstallation bool
}

// newPolicyRule must precede the migrations. isFirstRun is true if none of them has run before.
func newPolicyRule(ctx context.Context, db sqlrows.Querier, schema string, isFirstRun bool) (policyRule, error) {
	r := policyRule{schema: schema}
	if !isFirstRun {
		return r, nil
	}
	hidesRows, err := r.hidesRows(ctx, db)
	r.isNewInstallation = !hidesRows
	return r, err
}

// selectHidesRows reports whether a policy may hide a row from this role, outside the schemas of other modules than $1.
const selectHidesRows = `SELECT EXISTS (SELECT FROM pg_class
	WHERE CASE WHEN relrowsecurity THEN row_security_active(oid) AND (relkind = 'p' OR pg_relation_size(oid) > 0) END
		AND relnamespace NOT IN (SELECT relnamespace FROM pg_class WHERE relname = 'holon_store' AND relnamespace <> to_regnamespace($1)))`

func (r policyRule) hidesRows(ctx context.Context, db sqlrows.Querier) (hides bool, err error) {
	err = db.QueryRowContext(ctx, selectHidesRows, sqlconn.QuoteName(r.schema)).Scan(&hides)
	return hides, err
}

// appliesTo returns the value of the setting for a migration.
func (r policyRule) appliesTo(ctx context.Context, db sqlrows.Querier, up string) (bool, error) {
	statements := sqlscan.Statements(up)
	worksOnRows := slices.ContainsFunc(statements, migrate.WorksOnRows)
	if !r.isNewInstallation {
		return !worksOnRows && !slices.ContainsFunc(statements, mayEvaluateRows), nil
	}
	if !worksOnRows || slices.ContainsFunc(statements, setsCustomSetting) {
		return true, nil
	}
	hidesRows, err := r.hidesRows(ctx, db)
	return !hidesRows, err
}

// mayEvaluateRows reports whether a statement may check a foreign key, or call a function for each row.
func mayEvaluateRows(statement string) bool {
	words := sqlscan.WordsOf(statement)
	return words.Begins("ALTER TABLE") && words.Has("REFERENCES", "VALIDATE", "ATTACH", "DETACH", "DEFAULT", "CHECK")
}

// setsCustomSetting reports whether a statement sets something like app.tenant.
func setsCustomSetting(statement string) bool {
	words := sqlscan.NestedWordsOf(statement)
	for rest := range words.After("SET", "set_config (") {
		if prefix, _, _ := rest.Skip("LOCAL", "SESSION").CutName(); prefix != "" && !words.Begins("CREATE") {
			return true
		}
	}
	return false
}
