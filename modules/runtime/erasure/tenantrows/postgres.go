package tenantrows

import (
	"context"
	"database/sql"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/sqlrows"
)

type postgresEngine struct {
	sql     *sql.DB
	schemas []string
	// role is that of the tenants, and setting has the tenant's ID for their policies.
	role, setting string
}

func castParameter(number int, typ string) string {
	return fmt.Sprintf("CAST($%d::text AS %s)", number, typ)
}

// liftTimeout lasts until the transaction ends. A statement that is too slow for the usual limit would be so at each attempt.
const liftTimeout = "SET LOCAL statement_timeout = 0"

func (e postgresEngine) search(ctx context.Context, queries func(sqlrows.Querier) error) error {
	return e.searchWith(ctx, queries)
}

// searchWith runs SET LOCAL statements before the queries.
func (e postgresEngine) searchWith(ctx context.Context, queries func(sqlrows.Querier) error, settings ...string) error {
	tx, err := e.sql.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted, ReadOnly: true})
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it has changed nothing
	for _, setting := range append(settings, liftTimeout) {
		if _, err := tx.ExecContext(ctx, setting); err != nil {
			return err
		}
	}
	return queries(tx)
}

func (e postgresEngine) selectTenant(ctx context.Context, t *table, id string) (_ selection, isValid bool, err error) {
	tenant, _ := t.tenantColumn()
	filter := func(alias string) string {
		isEqual := tenant.of(alias) + " = " + castParameter(1, tenant.typ)
		if tenant.isString { // unlike a second comparison with the column, this does not mislead the planner's estimate
			return fmt.Sprintf(`%s AND CASE WHEN %s::text COLLATE "C" = $1::text THEN true END`, isEqual, tenant.of(alias))
		}
		return isEqual
	}
	if !tenant.isString {
		err = e.sql.QueryRowContext(ctx, "SELECT "+castParameter(1, tenant.typ)+"::text", id).Scan(new(string))
	}
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(serverErr.Code, "22") { // a data exception
		return selection{}, false, nil
	}
	return selection{table: t, filter: filter, argument: id}, err == nil, err
}

func (postgresEngine) keyText(alias string, c column) string { return c.of(alias) + "::text" }

func (postgresEngine) keyParameter(number int, c column, text string) (sql string, argument any, err error) {
	return castParameter(number, c.typ), text, nil
}

// blocksPerRange limits how much of a table without a primary key one query sorts.
const blocksPerRange = 64

const selectBlocks = `SELECT coalesce(max(pg_relation_size(relid)), pg_relation_size($1::bigint::oid))
	/ current_setting('block_size')::bigint
	FROM pg_partition_tree($1::bigint::oid)`

func (e postgresEngine) followKey(ctx context.Context, s selection, from [][]byte, read readFunc) error {
	if slices.Equal(s.key, positionKey) {
		return e.search(ctx, func(db sqlrows.Querier) error { return followBlocks(ctx, db, s, from, read) })
	}
	return e.searchWith(ctx, func(db sqlrows.Querier) error { return read(db, s.filter("t")) }, "SET LOCAL enable_sort = off")
}

func followBlocks(ctx context.Context, db sqlrows.Querier, s selection, from [][]byte, read readFunc) error {
	var first, end int64
	if from != nil {
		if _, err := fmt.Sscanf(string(from[0]), "(%d,", &first); err != nil {
			return errCursor
		}
	}
	err := db.QueryRowContext(ctx, selectBlocks, s.ID).Scan(&end)
	for block := first; block < end && err == nil; block += blocksPerRange {
		err = read(db, fmt.Sprintf("t.ctid >= '(%d,0)' AND t.ctid < '(%d,0)' AND %s",
			block, block+blocksPerRange, withoutIndex(s.filter("t"))))
	}
	return err
}

func (postgresEngine) valueText(alias string, c column) string {
	if c.typ == "bytea" {
		return "encode(" + c.of(alias) + ", 'base64')"
	}
	return "to_json(" + c.of(alias) + ")::text"
}

func (postgresEngine) parseValue(c column, text string) (any, error) {
	if c.typ == "bytea" {
		return base64.StdEncoding.DecodeString(text)
	}
	return parseJSON(text)
}

// deleteRows sends one statement, so that foreign keys are checked only after all rows have gone.
//
// The statement begins under the node's role, so no policy keeps a row from it. Before the first DELETE runs, it takes the tenant's role
// and setting. So the triggers work as for the tenant: under the node's role, one that relies on a policy would reach every tenant's rows.
func (e postgresEngine) deleteRows(ctx context.Context, id string, b batch) (deleted int64, err error) {
	if _, err := e.sql.ExecContext(ctx, "SET CONSTRAINTS ALL IMMEDIATE"); err != nil { // the commit does not run as the tenant
		return 0, err
	}
	if _, err := e.sql.ExecContext(ctx, liftTimeout); err != nil { // a foreign key without an index searches its table for each row
		return 0, err
	}
	arguments := []any{id, e.setting, e.role}
	var deletes, counts []string
	for i, keys := range keysByTable(b.rows) {
		deletes = append(deletes, fmt.Sprintf("gone%d AS (%s RETURNING 1)", i, deleteByKeys(keys.from, len(arguments)+1)))
		counts = append(counts, fmt.Sprintf("(SELECT count(*) FROM gone%d)", i))
		for _, texts := range keys.columns {
			arguments = append(arguments, texts)
		}
	}
	const becomeTenant = `set_config($2, $1::text, true) || set_config('role', $3, true) || set_config('row_security', 'on', true)`
	query := fmt.Sprintf("WITH %s SELECT CASE WHEN %s IS NOT NULL THEN %s END",
		strings.Join(deletes, ", "), becomeTenant, strings.Join(counts, " + "))
	err = e.sql.QueryRowContext(ctx, query, arguments...).Scan(&deleted)
	return deleted, err
}

// tableKeys has the keys of some rows of one table, as one list for each column.
type tableKeys struct {
	from    *selection
	columns [][]string
}

func keysByTable(rows []row) (tables []tableKeys) {
	for _, r := range rows {
		at := slices.IndexFunc(tables, func(t tableKeys) bool { return t.from == r.from })
		if at < 0 {
			at = len(tables)
			tables = append(tables, tableKeys{r.from, make([][]string, len(r.key))})
		}
		for i, text := range r.key {
			tables[at].columns[i] = append(tables[at].columns[i], text)
		}
	}
	return tables
}

// deleteByKeys takes the columns of a tableKeys, from the given parameter on. It tests the tenant again, because a
// key may have been reused.
func deleteByKeys(s *selection, firstParameter int) string {
	var lists, names, matches []string
	for i, c := range s.key {
		lists = append(lists, fmt.Sprintf("$%d::text[]", firstParameter+i))
		names = append(names, fmt.Sprintf("k%d", i))
		matches = append(matches, fmt.Sprintf("%s = CAST(listed.k%d AS %s)", c.of("t"), i, c.typ))
	}
	return fmt.Sprintf("DELETE FROM %s AS t USING unnest(%s) AS listed (%s) WHERE %s AND %s",
		s.source, strings.Join(lists, ", "), strings.Join(names, ", "), strings.Join(matches, " AND "), withoutIndex(s.filter("t")))
}

// removeCopies refreshes the materialized views. It does so even if no row was left, because an earlier call may have ended before that.
func (e postgresEngine) removeCopies(ctx context.Context, owned []*table) error {
	views, err := readTexts(ctx, e.sql, selectMaterializedViews, idsOf(owned), e.schemas)
	if err != nil {
		return fmt.Errorf("find the materialized views: %w", err)
	}
	for _, view := range views {
		err := transact(ctx, e.sql, func(ctx context.Context) error {
			if _, err := e.sql.ExecContext(ctx, liftTimeout); err != nil {
				return err
			}
			_, err := e.sql.ExecContext(ctx, "REFRESH MATERIALIZED VIEW "+view)
			return err
		})
		if err != nil {
			return fmt.Errorf("refresh the materialized view %s: %w", view, err)
		}
	}
	return nil
}
