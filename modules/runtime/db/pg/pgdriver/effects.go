package pgdriver

import (
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/sqltrace"
)

// effects is the set of things that a statement may do besides reading and changing rows. When in doubt, the driver assumes an effect.
type effects uint32

const (
	// changesSettings means that the statement may change a setting or the role for the rest of its transaction.
	changesSettings effects = 1 << iota
	// changesSession means that a setting, a role, a lock, a cursor or a temporary table may outlast the transaction.
	changesSession
	// hidesWrites means that the statement calls a function that may write, and may catch the error of a read-only transaction.
	hidesWrites
	// hasSideEffects means that even a read-only transaction may not prevent all effects, as of pg_notify or dblink_exec.
	hasSideEffects

	// The remaining effects say what changes, and occur only with changesState.
	changesTimeout
	asksForReadOnly
	changesIsolation
	changesSearchPath
	changesPlanner
	createsTempTable
	runsUnseenCode
	resetsSettings
	preparesStatement
	takesSessionLock

	changesState        = changesSettings | changesSession
	effectsOfUnseenCode = changesSession | runsUnseenCode
)

// effectsByWord lists PostgreSQL's keywords, functions and settings that have effects.
var effectsByWord = map[string]effects{
	"pg_settings": changesSession, "setseed": changesSession, "set_limit": changesSession, "statement_timeout": changesTimeout,
	"only": asksForReadOnly, "transaction_read_only": asksForReadOnly, "default_transaction_read_only": asksForReadOnly,
	"isolation": changesIsolation, "transaction_isolation": changesIsolation, "default_transaction_isolation": changesIsolation,
	"reset": resetsSettings, "discard": resetsSettings, "default": resetsSettings, "prepare": preparesStatement,
	"search_path": changesSearchPath, "schema": changesSearchPath, "enable_seqscan": changesPlanner, "jit": changesPlanner,
}

// OwnStatementSuffix ends each statement of holon's own components, such as the event log. Such a statement has no effects, and runs
// with the module's role and search path, whatever the transaction has set.
const OwnStatementSuffix = sqltrace.OwnStatementSuffix

// sqlNames holds the words of SQL, one on each line: all of them, and those that may name a function.
type sqlNames struct{ all, called string }

func (n sqlNames) has(word string) bool { return slices.Contains(strings.Split(n.all, "\n"), word) }

// effectScanner collects the effects that SQL texts show, and the names that the catalog must be asked about.
type effectScanner struct {
	// readsDefinitions is true for the source of functions, views and defaults, and false for a caller's statements.
	readsDefinitions bool
	effects          effects
	all, called      []string
}

// scanEffects returns the effects and the names of a caller's SQL.
func scanEffects(text string) (effects, sqlNames) {
	var s effectScanner
	s.scan(text)
	if s.effects&changesState == 0 {
		s.effects = 0
	}
	return s.effects, s.names()
}

func (s *effectScanner) scan(text string) {
	is := sqlscan.IsOneOf
	previous := ";"
	for at, token := range sqlscan.Tokens(text) {
		word := strings.ToLower(strings.Trim(token, `"'`))
		rest := text[at+len(token):]
		s.effects |= effectsByWord[word]
		if s.commandBeginsAfter(previous) {
			s.effects |= s.effectsOfCommand(token, rest)
		}
		switch {
		case word == "set_config" && sqlscan.LastArgumentIsTrue(rest):
			s.effects |= changesSettings
		case word == "set_config", word == "hold" && previous == "with":
			s.effects |= changesSession
		case word == "execute" && s.readsDefinitions:
			s.effects |= effectsOfUnseenCode
		case is(word, "TEMP", "TEMPORARY", "pg_temp") && is(previous, "CREATE", "GLOBAL", "LOCAL", "REPLACE", "INTO", "TABLE", "EXISTS"):
			s.effects |= changesSession | createsTempTable
		case sqlscan.IsSessionLock(word):
			s.effects |= changesSession | takesSessionLock
		case token == "(":
			s.called = append(s.called, previous)
		}
		previous = strings.ToLower(token)
		if token[0] == '"' {
			previous = strings.Trim(token, `"`)
		}
		if token[0] == '"' || token[0] >= 'A' {
			s.all = append(s.all, previous)
		}
	}
}

// commandBeginsAfter reports whether the token after previous is the first of a statement.
func (s *effectScanner) commandBeginsAfter(previous string) bool {
	if previous == ";" {
		return true
	}
	return s.readsDefinitions && sqlscan.IsOneOf(previous, "BEGIN", "THEN", "ELSE", "LOOP")
}

// effectsOfCommand returns the effects of a statement's first token. rest is the text after that token.
func (s *effectScanner) effectsOfCommand(first, rest string) effects {
	switch is := sqlscan.IsOneOf; {
	case is(first, "SET") && is(sqlscan.FirstToken(rest), "LOCAL", "TRANSACTION", "CONSTRAINTS"):
		return changesSettings
	case is(first, "DO", "CALL", "EXECUTE"):
		return effectsOfUnseenCode
	case is(first, "SET", "RESET", "DISCARD", "LISTEN", "PREPARE", "LOAD"):
		return changesSession
	case s.readsDefinitions, kindByKeyword[strings.ToUpper(first)] != kindOther:
		return 0
	case is(first, ";", "SAVEPOINT", "RELEASE", "ROLLBACK", "SHOW", "NOTIFY", "LOCK"):
		return 0
	}
	return changesSession // the catalog is not asked about other commands
}

func (s *effectScanner) names() sqlNames {
	join := func(list []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), "\n")
	}
	return sqlNames{join(s.all), join(s.called)}
}
