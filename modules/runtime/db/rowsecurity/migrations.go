package rowsecurity

import (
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
			rewritten.WriteString(text[:at] + statementForSQLite(statement))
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

func statementForSQLite(sql string) string {
	statement, trail := sqltree.Parse(sql)
	switch {
	case onlySetsUpRowSecurity(statement):
		statement.Replace("SELECT 1")
	case statement.At(0).Is("CREATE", "ALTER") && statement.At(1).Is("TABLE"):
		rewriteDefaults(statement)
	}
	return statement.String() + trail
}

func onlySetsUpRowSecurity(statement sqltree.Nodes) bool {
	words := sqlscan.WordsOf(statement.String())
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
