package sqlscan

import "strings"

// Statements splits a migration at its semicolons, except those in parentheses and in the body of a trigger or function. goose's line
// StatementEnd needs no semicolon. Empty statements are omitted.
func Statements(text string) (all []string) {
	var start, end int
	for line := range strings.Lines(text) {
		end += len(line)
		comment, isComment := strings.CutPrefix(line, "--")
		if end == len(text) || isComment && WordsOf(comment).Begins("+ goose StatementEnd") {
			all = append(all, splitAtSemicolons(text[start:end])...)
			start = end
		}
	}
	return all
}

func splitAtSemicolons(text string) (all []string) {
	var statement Words
	var start, parentheses int
	for at, token := range Tokens(text) {
		switch {
		case token == "(":
			parentheses++
		case token == ")":
			parentheses--
		case token == ";" && len(statement) == 0:
			continue
		case token == ";" && parentheses <= 0 && !endsInBody(statement):
			all = append(all, text[start:at])
			statement = statement[:0]
			continue
		}
		if len(statement) == 0 {
			start = at
		}
		statement = append(statement, token)
	}
	if len(statement) > 0 {
		all = append(all, text[start:])
	}
	return all
}

// endsInBody reports whether the beginning of a statement has opened a body with BEGIN, and not closed it yet. SQLite's triggers and
// PostgreSQL's standard functions have such bodies.
func endsInBody(statement Words) bool {
	definition, isDefinition := statement.Cut("CREATE")
	if !isDefinition {
		return false
	}
	isTriggerWithBody := definition.Skip("TEMP", "TEMPORARY").Begins("TRIGGER") && definition.Has("BEGIN")
	hasBody := isTriggerWithBody || definition.Has("BEGIN ATOMIC")
	return hasBody && !definition.Has("; END", "ATOMIC END", "EXECUTE FUNCTION", "EXECUTE PROCEDURE")
}
