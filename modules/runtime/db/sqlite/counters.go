package sqlite

import (
	"context"
	"fmt"

	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
)

// idCounters has the highest ID that each table with AUTOINCREMENT has had, by the table's name in lower case. SQLite drops that counter
// with its table, so a table that a migration rebuilds would use the IDs of deleted rows again.
type idCounters map[string]int64

// saveBefore reads the counters before a migration. It keeps those of tables that are gone, because a rebuild may take several migrations.
// A migration that names SQLite's table of counters is left to set them itself.
func (c idCounters) saveBefore(ctx context.Context, db sqlrows.Querier, up string) error {
	if sqlscan.WordsOf(up).Has("sqlite_sequence") {
		clear(c)
		return nil
	}
	var table string
	var counter int64
	save := func() { c[sqlscan.Fold(table)] = counter }
	if err := sqlrows.ForEach(ctx, db, `SELECT name, seq FROM sqlite_sequence`, nil, []any{&table, &counter}, save); err != nil {
		return fmt.Errorf("read the counters of IDs: %w", err)
	}
	return nil
}

// restore raises the counters that have fallen. A table has no counter before its first INSERT, even one of no rows. So a table that is
// created again without a copy starts at 1, as on PostgreSQL.
func (c idCounters) restore(ctx context.Context, db database.DBTxConn) error {
	const raise = `UPDATE sqlite_sequence SET seq = $1 WHERE name = $2 COLLATE NOCASE AND seq < $1`
	for table, counter := range c {
		if _, err := db.ExecContext(ctx, raise, counter, table); err != nil {
			return fmt.Errorf("keep the counter of IDs of table %s: %w", table, err)
		}
	}
	return nil
}

// counterRestoringVersionTable restores the counters just before a migration commits. It wraps goose's table of applied migrations, because
// writing to that table is the last step of a migration's transaction.
type counterRestoringVersionTable struct {
	database.Store
	counters idCounters
}

func (v counterRestoringVersionTable) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	if err := v.counters.restore(ctx, db); err != nil {
		return err
	}
	return v.Store.Insert(ctx, db, r)
}
