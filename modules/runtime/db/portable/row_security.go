package portable

import "io/fs"

// WithoutRowSecurity returns the migrations of a module with tenants for SQLite. In a file with the line "-- +holon portable", the statements
// that only set up PostgreSQL's row-level security do nothing.
func WithoutRowSecurity(migrations fs.FS) fs.FS {
	return rewritingFS{migrations, func(text string) (string, error) {
		if !hasPortableDirective(text) {
			return text, nil
		}
		var edits []textEdit
		for _, s := range tokenize(UpSection(text)).split(";") {
			if onlySetsUpRowSecurity(s) {
				edits = append(edits, textEdit{s[0].start, s[len(s)-1].end, "SELECT 1"})
			}
		}
		return applyEdits(text, edits), nil
	}}
}

func onlySetsUpRowSecurity(s tokens) bool {
	if len(s) < 3 {
		return false
	}
	if _, isView := s.cutPrefix("ALTER VIEW"); isView {
		return s.indexOfKeywords("SET ( security_invoker") > 0
	}
	if _, isTable := s.cutPrefix("ALTER TABLE"); !isTable {
		return s[0].isOneOf("CREATE", "ALTER", "DROP") && s[1].isOneOf("POLICY")
	}
	for _, action := range s.split(",") {
		if action.indexOfKeywords("ROW LEVEL SECURITY") < 0 {
			return false
		}
	}
	return true
}
