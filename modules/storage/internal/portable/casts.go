package portable

import "strings"

// casts are what stands before and after the operand in place of CAST(… AS type). SQLite does not know these types, and would make the
// number 2026 of a time.
var casts = map[string][2]string{
	"timestamptz":              {"timestamptz(", ")"},
	"timestamp with time zone": {"timestamptz(", ")"},
	"date":                     {"timestamptz(date(", "))"},
	"uuid":                     {"CAST(", "AS text)"},
	"json":                     {"CAST(", "AS blob)"},
	"jsonb":                    {"CAST(", "AS blob)"},
}

// adaptCasts rewrites the casts of a statement, which sqlc needs to give a parameter or a result its type.
func adaptCasts(sql string) string {
	if !hasCast(sql) {
		return sql
	}
	var edits []edit
	all := scan(sql)
	for i, t := range all {
		if !t.is("CAST") {
			continue
		}
		inner, _, _ := all[i+1:].group()
		as := inner.find("AS")
		if as < 0 {
			continue
		}
		if with, known := casts[strings.ToLower(inner[as+1:].join(" "))]; known {
			edits = append(edits, edit{t.start, all[i+1].end, with[0]}, edit{inner[as].start, all[i+2+len(inner)].end, with[1]})
		}
	}
	return apply(sql, edits)
}

// hasCast spares most statements the scan.
func hasCast(sql string) bool {
	const word = "cast"
	for i := range len(sql) - len(word) {
		if sql[i]|0x20 == word[0] && strings.EqualFold(sql[i:i+len(word)], word) {
			return true
		}
	}
	return false
}
