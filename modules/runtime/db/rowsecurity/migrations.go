package rowsecurity

import (
	"errors"
	"io/fs"
	"strings"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/sqltree"
	"holon/modules/runtime/db/tenanttables"
)

// ForSQLite returns the migrations of a module with tenants as SQLite can run them. The statements that only set up row-level security do
// nothing, and a column's default may read the tenant's setting.
func ForSQLite(migrations fs.FS) fs.FS {
	return portable.RewriteFiles(migrations, func(text string) (string, error) {
		var rewritten strings.Builder
		for _, statement := range sqlscan.Statements(portable.UpSection(text)) {
			at := indexOfStatement(text, statement)
			forSQLite, err := statementForSQLite(statement)
			if err != nil {
				return "", err
			}
			rewritten.WriteString(text[:at] + forSQLite)
			text = text[at+len(statement):]
		}
		return rewritten.String() + text, nil
	})
}

// indexOfStatement returns where the first statement of text begins. A comment before it may have the same words.
func indexOfStatement(text, statement string) int {
	for at := range sqlscan.Tokens(text) {
		if strings.HasPrefix(text[at:], statement) {
			return at
		}
	}
	return strings.Index(text, statement)
}

func statementForSQLite(sql string) (string, error) {
	statement, trail := sqltree.Parse(sql)
	words := sqlscan.WordsOf(sql)
	switch {
	case onlySetsUpRowSecurity(statement, words):
		statement.Replace("SELECT 1")
	case words.Begins("CREATE VIEW") && words.Until("as").Has("WITH ( security_invoker"):
		head, _ := statement.Cut("AS")
		head.From(head.Index("WITH")).Replace("")
	case words.Begins("CREATE TABLE"):
		rewriteDefaults(statement)
	case words.Begins("ALTER TABLE") && words.Has(tenanttables.SettingFunction): // it would pass its tests, and fail on a table with rows
		return "", errors.New("SQLite cannot add a column whose default reads the tenant: build the table anew, or leave the default out")
	}
	return statement.String() + trail, nil
}

func onlySetsUpRowSecurity(statement sqltree.Nodes, words sqlscan.Words) bool {
	switch {
	case words.Begins("ALTER VIEW"):
		return words.Has("SET ( security_invoker")
	case words.Begins("ALTER TABLE"):
		for _, action := range statement.Split(",") {
			if action.IndexOfPair("LEVEL", "SECURITY") < 0 {
				return false
			}
		}
		return true
	}
	return words.Begins("CREATE POLICY", "ALTER POLICY", "DROP POLICY")
}

// rewriteDefaults gives each default that reads a setting the form that SQLite accepts.
func rewriteDefaults(ns sqltree.Nodes) {
	for _, item := range ns.Split(",") {
		_, value := item.Cut("DEFAULT")
		value, _ = value.Cut("CONSTRAINT", "PRIMARY", "NOT", "NULL", "UNIQUE", "CHECK", "COLLATE", "REFERENCES")
		if s, isSetting := tenanttables.ParseSetting(value); isSetting {
			value.Replace("(" + castLike(s, tenanttables.SettingFunction+"("+sqlconn.QuoteText(s.Name)+")") + ")")
			continue
		}
		for _, n := range item {
			rewriteDefaults(n.Inner)
		}
	}
}
