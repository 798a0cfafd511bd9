// Package foreignkeys keeps the references between rows whole while SQLite runs a migration.
//
// A migration runs with foreign keys on, so that ON DELETE and ON UPDATE act as they do on PostgreSQL. That is not possible for one
// that rebuilds a table: DROP TABLE would delete all rows that refer to it, and the setting cannot change within a transaction. Such
// a migration runs with foreign keys off, between the checks of a Guard.
package foreignkeys

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pressly/goose/v3/database"

	"holon/modules/storage/internal/sqlscan"
)

// The patterns of this file match what words returns.
var (
	pragmaOffPattern = regexp.MustCompile(` pragma foreign_keys [=(] (off|0|false|no) `)
	needsOffPattern  = regexp.MustCompile(` drop table | replace into | or replace [^(]| pragma legacy_alter_table |` + pragmaOffPattern.String())
)

// normalize returns the tokens of SQL in lower case and without quotes, each between blanks. It leaves out strings of several words.
func normalize(sql string) string {
	var out strings.Builder
	for _, token := range sqlscan.Tokens(sql) {
		if token != "[" && token != "]" && (token[0] != '\'' || !strings.ContainsAny(token, " ;")) {
			out.WriteString(" " + strings.ToLower(strings.Trim(token, "\"'`")))
		}
	}
	return strings.ReplaceAll(out.String()+" ", " main . ", " ")
}

// NeedsOff reports whether a migration must run with foreign keys off: it asks for that, or it drops a table or replaces rows, which
// SQLite would take for deletes.
func NeedsOff(migration string) bool { return needsOffPattern.MatchString(normalize(migration)) }

// Remedy says what to do with a migration that a Guard has refused.
const Remedy = "delete or update the referring rows first, or give their foreign key an ON DELETE or ON UPDATE action. " +
	"SQLite takes no such action in a file with DROP TABLE, REPLACE or PRAGMA foreign_keys = OFF, so move those statements to another file"

// foreignKey is a foreign key, with the SQL that finds and repairs its rows.
type foreignKey struct {
	child, parent string
	// parentColumns are those of the parent, with | between them. isUsedQuery asks whether any row of the child refers to a row.
	parentColumns, isUsedQuery string
	// hasUpdateAction is true if the child's rows are to change when the parent's key does.
	hasUpdateAction bool
	// repairSQL does to the orphans what the key's ON DELETE would have done, or else deletes them.
	repairSQL string
	// orphans is how many rows of the child refer to a row that does not exist.
	orphans int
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

// readForeignKeys returns all foreign keys of the file. It reads every row that refers to another.
func readForeignKeys(ctx context.Context, db database.DBTxConn) (keys []foreignKey, err error) {
	rows, err := db.QueryContext(ctx, foreignKeysQuery)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	for rows.Next() {
		var k foreignKey
		if err := rows.Scan(&k.child, &k.parent, &k.parentColumns, &k.hasUpdateAction, &k.isUsedQuery, &k.repairSQL, &k.orphans); err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	return keys, rows.Err()
}

// OrphansError says that rows refer to rows that do not exist.
type OrphansError struct {
	// Rows names their tables. Repair is SQL for both engines that deletes them, or clears the reference where ON DELETE says so.
	Rows, Repair string
}

// Error names the tables.
func (e *OrphansError) Error() string { return e.Rows }

// Guard checks a migration that runs with foreign keys off. Its zero value assumes that no reference was broken before.
type Guard struct{ keysBefore []foreignKey }

// NewGuard is called before the migration runs. It refuses a migration that may give the key of a row to another row, which Check cannot
// see. Without a transaction (atomic is false), Check would come too late, so it also refuses any delete of parent rows or change of their keys.
func NewGuard(ctx context.Context, db database.DBTxConn, migration string, atomic bool) (Guard, error) {
	keys, _ := readForeignKeys(ctx, db) // the migration may repair a key that SQLite cannot check; if it does not, Check fails
	text := normalize(migration)
	if atomic && pragmaOffPattern.MatchString(text) { // the author has asked for no ON DELETE and ON UPDATE
		return Guard{keys}, nil
	}
	for _, k := range keys {
		columns := strings.ReplaceAll(regexp.QuoteMeta(k.parentColumns), `\|`, "|")
		pattern := `(?is) delete from %[1]s `
		if atomic {
			pattern += `.* into %[1]s `
		}
		if !atomic || k.hasUpdateAction { // otherwise it is the migration's job to update the child, and Check sees if it has not
			pattern += `| update (or \w+ )?%[1]s (as \w+ )?set (([^;]*, )?(%[2]s) =|\( ([^)]*, )?(%[2]s) )`
		}
		refused, _ := regexp.MatchString(fmt.Sprintf(pattern, regexp.QuoteMeta(k.parent), columns), text) // fails only for names that are not UTF-8
		if refused {
			if err := db.QueryRowContext(ctx, k.isUsedQuery).Scan(&refused); err != nil {
				return Guard{}, err
			}
		}
		if refused {
			return Guard{}, fmt.Errorf("not applied, because it deletes rows of %s or changes their keys, and rows in %s refer to that table; %s. "+
				"If the referring rows are to stay as they are, begin the migration with PRAGMA foreign_keys = OFF, and let it run in a transaction",
				k.parent, k.child, Remedy)
		}
	}
	return Guard{keys}, nil
}

// Check returns an *OrphansError if more rows refer to nothing than before. Rows that did so before do not count: a later migration
// may be there to repair them.
func (g Guard) Check(ctx context.Context, db database.DBTxConn) error {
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
	return &OrphansError{strings.Join(rows, ", and "), strings.Join(repairs, " ")}
}
