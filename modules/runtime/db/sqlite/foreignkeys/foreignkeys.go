// Package foreignkeys protects referential integrity while SQLite runs a migration.
//
// A migration normally runs with foreign keys on, so that ON DELETE and ON UPDATE act as they do on PostgreSQL. That is not possible
// for a migration that rebuilds a table: DROP TABLE would delete all rows that refer to the table, and the setting cannot change
// within a transaction. [MustBeDisabledFor] detects such a migration. It then runs with foreign keys off, between [NewMigrationGuard] and [MigrationGuard.Check].
package foreignkeys

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
)

// wordsOf returns the words of a migration. SQLite also takes a string for a name, so strings lose their quotes too.
func wordsOf(migration string) sqlscan.Words {
	words := sqlscan.WordsOf(migration)
	for i, word := range words {
		if !strings.ContainsAny(word, " ;") {
			words[i] = strings.Trim(word, "'")
		}
	}
	return words
}

// setsPragma reports whether a migration has a pragma, with one of the values if there are any.
func setsPragma(migration sqlscan.Words, pragma string, values ...string) bool {
	for rest := range migration.After("PRAGMA") {
		_, name, rest := rest.CutName()
		if sqlscan.IsOneOf(name, pragma) && (values == nil || rest.Skip("=", "(").Begins(values...)) {
			return true
		}
	}
	return false
}

func turnsKeysOff(migration sqlscan.Words) bool {
	return setsPragma(migration, "foreign_keys", "off", "0", "false", "no")
}

// MustBeDisabledFor reports whether a migration must run with foreign keys off. That is so if it turns them off itself, or if it drops a table
// or replaces rows, which SQLite would treat as deletes.
func MustBeDisabledFor(migration string) bool {
	words := wordsOf(migration)
	for rest := range words.After("OR REPLACE") {
		if !rest.Begins("(") { // the function replace
			return true
		}
	}
	return words.Has("DROP TABLE", "REPLACE INTO") || setsPragma(words, "legacy_alter_table") || turnsKeysOff(words)
}

// Remedy is the advice in the error for a migration that would break foreign keys.
const Remedy = "delete or update the referring rows first, or give their foreign key an ON DELETE or ON UPDATE action. " +
	"SQLite takes no such action in a file with DROP TABLE, REPLACE or PRAGMA foreign_keys = OFF, so move those statements to another file"

// foreignKey describes a foreign key from the table child to the table parent.
type foreignKey struct {
	child, parent string
	// parentColumns lists the referenced columns, separated by |. isUsedQuery selects whether any child row has a non-NULL reference.
	parentColumns, isUsedQuery string
	// hasUpdateAction is true if the key's ON UPDATE action changes the child rows.
	hasUpdateAction bool
	// repairSQL repairs the child rows whose parent row is missing. It sets their references to NULL if the key has ON DELETE SET
	// NULL, and otherwise deletes them.
	repairSQL string
	// orphans is the number of child rows whose parent row does not exist.
	orphans int
}

// afterParent returns the words that follow each place where a verb is followed by the parent table.
func (k foreignKey) afterParent(words sqlscan.Words, verb string) (all []sqlscan.Words) {
	for rest := range words.After(verb) {
		if rest.Begins("OR") && len(rest) > 2 { // a conflict clause
			rest = rest[2:]
		}
		if _, table, rest := rest.CutName(); strings.EqualFold(table, k.parent) {
			all = append(all, rest)
		}
	}
	return all
}

// deletesParents reports whether a migration deletes parent rows. With onlyIfRefilled, it must also insert some afterwards.
func (k foreignKey) deletesParents(migration sqlscan.Words, onlyIfRefilled bool) bool {
	deletes := k.afterParent(migration, "DELETE FROM")
	return deletes != nil && (!onlyIfRefilled || k.afterParent(deletes[0], "INTO") != nil)
}

// changesParentKeys reports whether a migration assigns to a referenced column.
func (k foreignKey) changesParentKeys(migration sqlscan.Words) bool {
	columns := strings.Split(k.parentColumns, "|")
	isKey := func(word string) bool { return sqlscan.IsOneOf(word, columns...) }
	for _, update := range k.afterParent(migration, "UPDATE") {
		for rest := range update.Until(";").After("SET", ",") {
			targets := rest.Until("=")
			isAssignment := len(targets) < len(rest) && (len(targets) == 1 || targets.Begins("(") && !targets.Has("SELECT"))
			if isAssignment && slices.ContainsFunc(targets, isKey) {
				return true
			}
		}
	}
	return false
}

const foreignKeysQuery = `WITH broken AS MATERIALIZED (SELECT "table" AS child, fkid, count(*) AS n FROM pragma_foreign_key_check GROUP BY 1, 2),
	pairs AS (SELECT t.name AS child, k."table" AS parent, k.id, k.on_delete, k.on_update, k."from" AS source,
			coalesce(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1), 'rowid') AS target
		FROM sqlite_schema t, pragma_foreign_key_list(t.name) k WHERE t.type = 'table')
	SELECT child, parent, group_concat(target, '|'), on_update NOT IN ('NO ACTION', 'RESTRICT'),
		format('SELECT EXISTS (SELECT 1 FROM "%w" WHERE %s)', child, group_concat(format('"%w" IS NOT NULL', source), ' AND ')),
		format(iif(on_delete = 'SET NULL', 'UPDATE "%w" SET %s', 'DELETE FROM "%w"'), child, group_concat(format('"%w" = NULL', source), ', ')) ||
			format(' WHERE %s AND NOT EXISTS (SELECT 1 FROM "%w" parent_row WHERE %s);', group_concat(format('"%w" IS NOT NULL', source), ' AND '),
				parent, group_concat(format('parent_row."%w" = "%w"."%w"', target, child, source), ' AND ')),
		coalesce((SELECT n FROM broken WHERE broken.child = pairs.child AND fkid = id), 0)
	FROM pairs GROUP BY child, id`

// readForeignKeys returns all foreign keys of the database. It reads every child row, to count the rows whose parent is missing.
func readForeignKeys(ctx context.Context, db database.DBTxConn) (keys []foreignKey, err error) {
	var k foreignKey
	columns := []any{&k.child, &k.parent, &k.parentColumns, &k.hasUpdateAction, &k.isUsedQuery, &k.repairSQL, &k.orphans}
	err = sqlrows.ForEach(ctx, db, foreignKeysQuery, nil, columns, func() { keys = append(keys, k) })
	return keys, err
}

// OrphanedRowsError reports rows whose parent rows do not exist.
type OrphanedRowsError struct {
	// Rows says which tables have rows without a parent row. Repair is SQL that deletes those rows, or sets their references to NULL
	// if the key has ON DELETE SET NULL. That SQL works on SQLite and PostgreSQL.
	Rows, Repair string
}

// Error says which tables have rows without a parent row.
func (e *OrphanedRowsError) Error() string { return e.Rows }

// MigrationGuard verifies that a migration which runs with foreign keys off leaves no new rows without a parent row. Its zero value assumes
// that there were no such rows before.
type MigrationGuard struct{ keysBefore []foreignKey }

// NewMigrationGuard records the state of the foreign keys before a migration runs, so that [MigrationGuard.Check] can compare it
// afterwards.
//
// It rejects two kinds of migration in advance. The first kind may give a parent row's key to another row, which Check cannot detect.
// The second kind deletes parent rows or changes their keys outside a transaction, so that Check would come too late for a rollback.
// Both are allowed if no child row refers to the parent table. The first is also allowed if the migration runs in a transaction and
// turns foreign keys off itself.
func NewMigrationGuard(ctx context.Context, db database.DBTxConn, migration string, inTransaction bool) (MigrationGuard, error) {
	keys, _ := readForeignKeys(ctx, db) // the migration may repair a key that SQLite cannot check; otherwise Check fails
	words := wordsOf(migration)
	if inTransaction && turnsKeysOff(words) { // the author has explicitly disabled ON DELETE and ON UPDATE
		return MigrationGuard{keys}, nil
	}
	for _, k := range keys {
		refused := k.deletesParents(words, inTransaction)
		if !inTransaction || k.hasUpdateAction { // otherwise the migration must update the child rows itself, which Check verifies
			refused = refused || k.changesParentKeys(words)
		}
		if refused {
			if err := db.QueryRowContext(ctx, k.isUsedQuery).Scan(&refused); err != nil {
				return MigrationGuard{}, err
			}
		}
		if refused {
			return MigrationGuard{}, fmt.Errorf("not applied, because it deletes rows of %s or changes their keys, and rows in %s refer to that table; %s. "+
				"If the referring rows are to stay as they are, begin the migration with PRAGMA foreign_keys = OFF, and let it run in a transaction",
				k.parent, k.child, Remedy)
		}
	}
	return MigrationGuard{keys}, nil
}

// Check returns an [*OrphanedRowsError] if the migration has increased the number of rows whose parent row is missing. Rows that had no
// parent before are tolerated, because a later migration may repair them.
func (g MigrationGuard) Check(ctx context.Context, db database.DBTxConn) error {
	keys, err := readForeignKeys(ctx, db)
	if err != nil {
		return fmt.Errorf("references that cannot be checked: %w", err)
	}
	var rows, repairs []string
	for _, k := range keys {
		if k.orphans > 0 && !slices.ContainsFunc(g.keysBefore, func(was foreignKey) bool { return was.repairSQL == k.repairSQL && was.orphans >= k.orphans }) {
			rows, repairs = append(rows, "rows in "+k.child+" that refer to nothing in "+k.parent), append(repairs, k.repairSQL)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	return &OrphanedRowsError{strings.Join(rows, ", and "), strings.Join(repairs, " ")}
}
