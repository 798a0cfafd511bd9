package tenantwork

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/write"
	"holon/modules/storage"
)

const (
	// rowsPerRead limits the rows that one query passes, so that it stays short however large the table is.
	rowsPerRead = 2048
	// rowsPerWrite limits the rows that one transaction erases, so that it does not delay other writes for long.
	rowsPerWrite = 100
)

// primaryKey holds the values of a row's primary key.
type primaryKey = []any

// tableEraser performs an owntables.Erasure for one tenant.
type tableEraser struct {
	db     *moduledb.DB
	tenant owntables.Tenant
}

func (e tableEraser) engine() owntables.Engines {
	if e.db.Shared() {
		return owntables.Postgres
	}
	return owntables.SQLite
}

func (e tableEraser) own(statement string) string {
	return e.db.Unopened(e.db.Module()).OwnStatement(statement)
}

// eraseOwnTable also erases a table whose component the module no longer uses. It skips a table of the module that has the same name.
func (e tableEraser) eraseOwnTable(ctx context.Context, c owntables.Component, t owntables.Table) error {
	if len(t.Erase.Statements) == 0 || !t.Engines.Has(e.engine()) {
		return nil
	}
	hasComponent, err := e.db.Unopened(e.db.Module()).HasTable(ctx, moduledb.SQL(e.db), cmp.Or(c.VersionTable(), t.Name))
	if !hasComponent {
		return err
	}
	return e.erase(ctx, "{"+t.Name+"}", t.Erase)
}

// erase reads a table once, and erases the tenant's rows in batches. table is its name in SQL.
func (e tableEraser) erase(ctx context.Context, table string, rule *owntables.Erasure) error {
	for after := primaryKey(nil); ; {
		found, last, err := e.findRows(ctx, table, rule, after)
		if err != nil {
			return err
		}
		for batch := range slices.Chunk(found, rowsPerWrite) {
			if err := e.eraseRows(ctx, rule, batch); err != nil {
				return err
			}
		}
		if last == nil {
			return nil
		}
		after = last
	}
}

// findRows returns the tenant's rows among the next rowsPerRead. last is the last row that it has read, or nil at the end of the table.
func (e tableEraser) findRows(ctx context.Context, table string, rule *owntables.Erasure, after primaryKey,
) (found []primaryKey, last primaryKey, err error) {
	key := strings.Join(rule.PrimaryKey, ", ")
	condition := "true"
	if after != nil {
		condition = fmt.Sprintf("(%s) > (%s)", key, listOf("?", len(after)))
	}
	query := fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s ORDER BY %[1]s LIMIT %[5]d",
		key, strings.Join(rule.Columns, ", "), table, condition, rowsPerRead)

	current := make(primaryKey, len(rule.PrimaryKey))
	nullable := make([]sql.NullString, len(rule.Columns))
	columns := make([]string, len(rule.Columns))
	read := 0
	err = sqlrows.ForEach(ctx, moduledb.SQL(e.db), e.own(query), after, append(pointersTo(current), pointersTo(nullable)...), func() {
		read++
		for i, value := range nullable {
			columns[i] = value.String
		}
		if rule.IsOf(e.tenant, columns) {
			found = append(found, slices.Clone(current))
		}
	})
	if read < rowsPerRead {
		return found, nil, err
	}
	return found, current, err
}

func pointersTo[T any](values []T) (pointers []any) {
	for i := range values {
		pointers = append(pointers, &values[i])
	}
	return pointers
}

// eraseRows runs the statements on some rows, in one transaction.
func (e tableEraser) eraseRows(ctx context.Context, rule *owntables.Erasure, rows []primaryKey) error {
	condition := selectRows(rule.PrimaryKey)
	var args []any
	for i := range rowsPerWrite { // a short batch repeats its rows, so that each statement is prepared only once
		args = append(args, rows[i%len(rows)]...)
	}
	db := moduledb.SQL(e.db)
	return storage.Transact(write.MarkFreeing(ctx), db, func(ctx context.Context) error {
		for _, s := range rule.Statements {
			if !s.Engines.Has(e.engine()) {
				continue
			}
			if _, err := db.ExecContext(ctx, e.own(strings.Replace(s.SQL, owntables.SelectedRows, condition, 1)), args...); err != nil {
				return err
			}
		}
		return nil
	})
}

// selectRows returns a condition that takes the primary keys of rowsPerWrite rows. PostgreSQL takes the parameters in VALUES for text.
func selectRows(columns []string) string {
	if len(columns) == 1 {
		return fmt.Sprintf("%s IN (%s)", columns[0], listOf("?", rowsPerWrite))
	}
	row := "(" + listOf("?", len(columns)) + ")"
	return fmt.Sprintf("(%s) IN (SELECT * FROM (VALUES %s) AS selected)", strings.Join(columns, ", "), listOf(row, rowsPerWrite))
}

func listOf(item string, count int) string { return item + strings.Repeat(", "+item, count-1) }
