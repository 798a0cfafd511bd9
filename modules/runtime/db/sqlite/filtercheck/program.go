package filtercheck

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"slices"
	"strconv"

	"holon/modules/runtime/db/owntables"
	"holon/transport/runtime/tenancy"
)

// tableUse names the protected tables that a statement reads or changes, and those among them that it scans without a filter.
type tableUse struct{ touched, unfiltered []string }

// add adds the tables of one statement.
func (u *tableUse) add(ctx context.Context, conn driver.QueryerContext, rule protectionRule, statement string, args []driver.NamedValue) error {
	program, err := readProgram(ctx, conn, statement, args)
	if err != nil {
		return err
	}
	trees, err := rule.readTrees(ctx, conn)
	if err != nil {
		return err
	}
	found := newDataFlow(trees).follow(program)
	u.touched = slices.Compact(slices.Sorted(slices.Values(append(u.touched, found.touched...))))
	u.unfiltered = slices.Compact(slices.Sorted(slices.Values(append(u.unfiltered, found.unfiltered...))))
	return nil
}

// instruction is a row of EXPLAIN. https://sqlite.org/opcode.html describes the operands. count is P4, if that is a number.
type instruction struct {
	opcode            string
	p1, p2, p3, count int64
}

// readProgram returns the statement's own instructions. Those of triggers follow them, with addresses that begin at 0 again.
func readProgram(ctx context.Context, conn driver.QueryerContext, statement string, args []driver.NamedValue) (program []instruction, err error) {
	isInTrigger := false
	err = forEachRow(ctx, conn, "EXPLAIN "+statement, args, func(row []driver.Value) {
		isInTrigger = isInTrigger || row[0].(int64) < int64(len(program))
		if isInTrigger {
			return
		}
		p4, _ := row[5].(string)
		count, _ := strconv.ParseInt(p4, 10, 64) // it is 0 for any other operand
		program = append(program, instruction{row[1].(string), row[2].(int64), row[3].(int64), row[4].(int64), count})
	})
	return program, err
}

// tree is the b-tree of a protected table, or of one of its indexes.
type tree struct {
	table string
	// tenantField is the position of the tenant's column in the tree's records, or -1. isRowID is true if that column is the table's rowid.
	tenantField int64
	isRowID     bool
}

// selectTrees returns the root page and the fields of each tree. A table WITHOUT ROWID is its primary key, whose row therefore comes later.
const selectTrees = `WITH protected AS (SELECT t.name AS tbl, t.rootpage, c.name AS col, c.cid, c.pk, c.type
		FROM sqlite_schema t, pragma_table_xinfo(t.name) c WHERE t.type = 'table' AND t.rootpage > 0 AND lower(c.name) IN (?, ?))
	SELECT 0, rootpage, tbl, (SELECT count(*) FROM pragma_table_xinfo(tbl) c WHERE c.cid < protected.cid AND hidden <> 2),
		pk = 1 AND NOT EXISTS (SELECT 1 FROM pragma_index_list(tbl) WHERE origin = 'pk') FROM protected
	UNION ALL SELECT 1, coalesce((SELECT s.rootpage FROM sqlite_schema s WHERE s.name = i.name), protected.rootpage), tbl,
		coalesce((SELECT min(seqno) FROM pragma_index_xinfo(i.name) x WHERE x.name = col), -1), false FROM protected, pragma_index_list(tbl) i
	ORDER BY 1`

// protectionRule says which tables are protected: those with the tenant's column, except holon's own.
type protectionRule struct {
	name      tenancy.Name
	ownTables []string
}

// readTrees returns the trees by their root pages.
func (r protectionRule) readTrees(ctx context.Context, conn driver.QueryerContext) (map[int64]tree, error) {
	var args []driver.NamedValue
	for i, column := range r.name.Columns() {
		args = append(args, driver.NamedValue{Ordinal: i + 1, Value: column})
	}
	trees := make(map[int64]tree)
	err := forEachRow(ctx, conn, selectTrees, args, func(row []driver.Value) {
		if table := row[2].(string); !owntables.HasPrefix(table) && !slices.Contains(r.ownTables, table) {
			trees[row[1].(int64)] = tree{table: table, tenantField: row[3].(int64), isRowID: row[4].(int64) != 0}
		}
	})
	return trees, err
}

func forEachRow(ctx context.Context, conn driver.QueryerContext, query string, args []driver.NamedValue, fn func([]driver.Value)) error {
	rows, err := conn.QueryContext(context.WithoutCancel(ctx), query, args) // an interruption would roll back the writer's transaction
	if err != nil {
		return err
	}
	row := make([]driver.Value, len(rows.Columns()))
	for err = rows.Next(row); err == nil; err = rows.Next(row) {
		fn(row)
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, rows.Close())
}
