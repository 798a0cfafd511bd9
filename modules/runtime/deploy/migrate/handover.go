package migrate

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlscan"
)

// Handover copies the rows of some tables from one module to another, whose migrations create tables of the same names.
//
// A crash at any moment loses no row, because the steps have this order:
//
//  1. [Handover.Begin] stops every release that would still write to the giving module's tables.
//  2. The receiving module's Open runs its migrations. One transaction then copies the rows, and records that it has.
//  3. The giving module's Open runs its migrations, which may drop the tables.
type Handover struct {
	From   Unopened
	Tables []string
}

// handoverPrefix begins the name of a table in two places. In the giving module's holon_needs, the row stops releases that lack the
// handover. In the receiving module's holon_migrations, it records the copy.
const handoverPrefix = "the handed-over table "

// CheckNoHandoverSkipped keeps a command that opens the data of one module, as db copy does, from dropping a table that nobody has taken yet.
func CheckNoHandoverSkipped(ctx context.Context, u Unopened) error {
	isStartOfNode := u.migrations.Digest != ""
	if isStartOfNode || len(u.migrations.HandedOver) == 0 {
		return nil
	}
	pending, err := u.Pending(ctx)
	if err != nil {
		return err
	}
	isNewData := len(pending) == len(u.migrations.OwnMigrations())
	if len(pending) > 0 && !isNewData {
		return errors.New("it has pending migrations, and a table changes its module: start a node of this release first")
	}
	return nil
}

// HasBegun reports whether Begin has stopped earlier releases. db must come from h.From.Read.
func (h Handover) HasBegun(ctx context.Context, db sqlconn.DBTX) (bool, error) {
	return h.From.hasRow(ctx, db, "holon_needs", handoverPrefix+h.Tables[0])
}

// IsDone reports whether the receiving module has the rows.
func (h Handover) IsDone(ctx context.Context, receiver Unopened) (done bool, err error) {
	err = receiver.Read(ctx, func(db sqlconn.DBTX) (err error) {
		done, err = receiver.hasRow(ctx, db, "holon_migrations", handoverPrefix+h.Tables[0])
		return err
	})
	return done, err
}

// IsUsedBy reports whether the statements of some migrations read or write rows of the first table. That is for a table without its rows,
// where the database shows no effect.
func (h Handover) IsUsedBy(pending []Migration) bool { return usesRows(pending, h.Tables[0]) }

// IsChangedBy is like IsUsedBy, but any ALTER TABLE of the first table counts too.
func (h Handover) IsChangedBy(pending []Migration) bool {
	for _, m := range pending {
		for rest := range sqlscan.WordsOf(m.up).After("ALTER TABLE") {
			if _, table, _ := rest.Skip("IF EXISTS", "ONLY").CutName(); strings.EqualFold(table, h.Tables[0]) {
				return true
			}
		}
	}
	return h.IsUsedBy(pending)
}

// Begin waits until no node of another release uses the giving module, and keeps such releases from starting. h.From must belong to the
// giving module's DB if this node has one.
func (h Handover) Begin(ctx context.Context) error {
	return h.From.engine.Change(ctx, handoverPrefix+h.Tables[0], h.From.Module, func(tx sqlconn.DBTX) error {
		return h.execForEachTable(ctx, tx, h.From.Qualify(`INSERT INTO {holon_needs} (part, version, release) VALUES ($1, 1, '') ON CONFLICT DO NOTHING`))
	})
}

// Abandon lets other releases start again. The copy must not have happened.
func (h Handover) Abandon(ctx context.Context) error {
	return h.From.engine.Change(ctx, "", h.From.Module, func(tx sqlconn.DBTX) error {
		return h.execForEachTable(ctx, tx, h.From.Qualify(`DELETE FROM {holon_needs} WHERE part = $1`))
	})
}

// SourceAddress tells a connection of the receiving module where the tables are, as [Data.Address] does.
func (h Handover) SourceAddress() string { return h.From.engine.Address() }

// PerformOnce runs copyRows in a transaction of the receiving module, unless another replica has done so.
func (h Handover) PerformOnce(ctx context.Context, pool *sql.DB, copyRows func(sqlconn.DBTX) error) error {
	const record = `INSERT INTO holon_migrations (part, version, digest) VALUES ($1, 0, '') ON CONFLICT DO NOTHING`
	return sqlconn.WithTx(ctx, pool, func(tx *sql.Tx) error {
		isFirst, err := sqlconn.ExecAffectsRows(ctx, tx, record, handoverPrefix+h.Tables[0])
		if err != nil || !isFirst {
			return err
		}
		if err := h.execForEachTable(ctx, tx, record); err != nil {
			return err
		}
		// The module may have given the table away in an earlier release.
		if err := h.execForEachTable(ctx, tx, `DELETE FROM holon_needs WHERE part = $1`); err != nil {
			return err
		}
		return copyRows(tx)
	})
}

func (h Handover) execForEachTable(ctx context.Context, tx sqlconn.DBTX, statement string) error {
	for _, table := range h.Tables {
		if _, err := tx.ExecContext(ctx, statement, handoverPrefix+table); err != nil {
			return err
		}
	}
	return nil
}

// ExplainError adds the tables and the giving module to an error, unless it is nil.
func (h Handover) ExplainError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("take the table %s from module %s: %w", strings.Join(h.Tables, ", "), h.From.Module, err)
}

// ColumnsToCopy returns the target's columns for all columns of a table of the source. It fails if a value would be lost.
func ColumnsToCopy(table string, source, target []Column) (matched []Column, err error) {
	for _, c := range source {
		if !strings.EqualFold(c.Table, table) || c.IsGenerated {
			continue
		}
		i := slices.IndexFunc(target, func(to Column) bool { return to.Table == c.Table && to.Name == c.Name && !to.IsGenerated })
		if i < 0 {
			return nil, fmt.Errorf("the module's migrations do not create %s.%s: create the table with all its columns, and change it in a later release", table, c.Name)
		}
		matched = append(matched, target[i])
	}
	if matched == nil {
		return nil, fmt.Errorf("there is no table %s to copy", table)
	}
	return matched, nil
}

// JoinColumns formats each column, and separates the results by commas.
func JoinColumns(columns []Column, format func(Column) string) string {
	texts := make([]string, len(columns))
	for i, c := range columns {
		texts[i] = format(c)
	}
	return strings.Join(texts, ", ")
}

// ColumnNames returns the quoted names of the columns, separated by commas.
func ColumnNames(columns []Column) string {
	return JoinColumns(columns, func(c Column) string { return sqlconn.QuoteName(c.Name) })
}
