package pgdriver

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/sqlscan"
	"holon/modules/storage/internal/sqltrace"
)

// effects is the set of things that a statement may do besides reading and changing rows. The set may be too large, which only costs
// time.
type effects uint32

const (
	// showsTransaction means that the statement could notice a transaction that is shared with other callers, as now() does.
	showsTransaction effects = 1 << iota
	// changesSession means that the statement may leave a setting, a role, a lock, a cursor or a temporary table behind.
	changesSession
	// hidesWrites means that the statement calls a function that may write, and may catch the error of a read-only transaction.
	hidesWrites
	// callsVolatile means that the statement calls a volatile function, such as pg_notify or dblink_exec. Even a read-only transaction
	// does not prevent all effects of those.
	callsVolatile

	// The remaining effects say how the session changes, and occur only with changesSession.
	changesTimeout
	asksForReadOnly
	changesSearchPath
	createsTempTable
	runsUnseenCode
	resetsSettings
	preparesStatement
	takesSessionLock

	preventsSharing = showsTransaction | changesSession
)

// effectsByWord lists PostgreSQL's keywords, functions and settings that have effects.
var effectsByWord = map[string]effects{
	"now": showsTransaction, "current_timestamp": showsTransaction, "localtimestamp": showsTransaction, "current_time": showsTransaction,
	"localtime": showsTransaction, "current_date": showsTransaction, "transaction_timestamp": showsTransaction,
	"currval": showsTransaction, "lastval": showsTransaction, "xmin": showsTransaction, "xmax": showsTransaction,
	"set_config": changesSession, "pg_settings": changesSession, "setseed": changesSession, "set_limit": changesSession,
	"do": runsUnseenCode, "call": runsUnseenCode, "statement_timeout": changesTimeout,
	"only": asksForReadOnly, "transaction_read_only": asksForReadOnly, "default_transaction_read_only": asksForReadOnly,
	"reset": resetsSettings, "discard": resetsSettings, "default": resetsSettings, "prepare": preparesStatement,
	"search_path": changesSearchPath, "schema": changesSearchPath,
}

// OwnStatementSuffix ends each statement of holon's own components, such as the event log. Such a statement has no effects, and runs
// with the module's role and search path, whatever the transaction has set.
const OwnStatementSuffix = sqltrace.OwnStatementSuffix

// scanEffects returns the effects that the text of SQL shows, and the names that the catalog must be asked about.
func scanEffects(text string) (e effects, names sqlNames) {
	var all, called []string
	previous := ";"
	for _, token := range sqlscan.Tokens(text) {
		word := strings.ToLower(strings.Trim(token, `"'`))
		isFirst := previous == ";" && word != ";"
		switch e |= effectsByWord[word]; {
		case isFirst && kindByKeyword[strings.ToUpper(word)] == kindOther && !sqlscan.IsOneOf(word, "SAVEPOINT", "RELEASE", "ROLLBACK", "SHOW"):
			e |= changesSession
		case sqlscan.IsOneOf(word, "TEMP", "TEMPORARY", "pg_temp") && sqlscan.IsOneOf(previous, "CREATE", "LOCAL", "REPLACE", "INTO", "TABLE"):
			e |= changesSession | createsTempTable
		case sqlscan.IsSessionLock(word):
			e |= changesSession | takesSessionLock
		case strings.HasPrefix(word, "pg_") || strings.HasPrefix(word, "txid_"):
			e |= showsTransaction
		case token == "(":
			called = append(called, previous)
		}
		if previous = strings.ToLower(token); token[0] == '"' {
			previous = strings.Trim(token, `"`)
		}
		if token[0] == '"' || token[0] >= 'A' {
			all = append(all, previous)
		}
	}
	if e&changesSession == 0 {
		e &= showsTransaction
	}
	join := func(list []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), "\n")
	}
	return e, sqlNames{join(all), join(called)}
}

// sqlNames holds the words of a statement, one on each line: all of them, and those that may name a function.
type sqlNames struct{ all, called string }

// catalogEffects holds the effects that a statement has through its tables and functions, such as those of a trigger. Statements that
// differ only in their literals share one value.
type catalogEffects struct {
	names   sqlNames
	effects atomic.Uint32
	// readAt is the tick of the pool's clock at which the catalog was read, or 0. verifiedAt is the same, but counts only the reads of
	// Session.FlushShared, whose session has no other search path.
	readAt, verifiedAt atomic.Int64
}

// maxCatalogAge is how long catalogEffects stay valid for a transaction that is not shared.
const maxCatalogAge = time.Minute

// selectCatalogEffects returns rows with effects, or with an expression to scan for effects. $1 and $2 are the fields of sqlNames. $3 to
// $6 stand for a visible transaction, a changed session, hidden writes and a volatile function.
//
// The tables include partitions, and those that a foreign key's action changes. The functions include those that other functions
// call. No view, policy, trigger or function of the application is trusted with a shared transaction, except an immutable function.
//
// A query can also reach a volatile function through an aggregate, a domain's check or the notation row.function. Its text does not show
// which operators and casts it uses, so all count that are not built in. The OIDs of those begin at 16384.
var selectCatalogEffects = newInternalStatement(`WITH RECURSIVE statement AS MATERIALIZED (
		SELECT names, names && '{insert,update,delete,merge}' AS writes, names && '{insert,default}' AS inserts
		FROM CAST(string_to_array($1, chr(10)) AS name[]) AS names),
	tables (oid) AS (
		SELECT c.oid FROM statement, pg_class c WHERE relname = ANY (names)
			AND (pg_table_is_visible(c.oid) OR (SELECT nspname FROM pg_namespace WHERE oid = relnamespace) = ANY (names))
		UNION SELECT next.* FROM tables t, LATERAL (SELECT inhrelid FROM pg_inherits WHERE inhparent = t.oid
			UNION SELECT tgconstrrelid FROM pg_trigger WHERE tgrelid = t.oid AND tgfoid::regproc::text ~ 'RI_FKey_(cascade|set)') next),
	used AS MATERIALIZED (SELECT writes, inserts, ARRAY(TABLE tables) AS oids FROM statement),
	expressions (text) AS (
		SELECT pg_get_expr(adbin, adrelid) FROM used, pg_attrdef WHERE inserts AND adrelid = ANY (oids)
		UNION SELECT (SELECT typdefault FROM pg_type WHERE oid = atttypid) FROM used, pg_attribute WHERE inserts AND attrelid = ANY (oids)
		UNION SELECT pg_get_expr(conbin, conrelid) FROM used, pg_constraint WHERE writes AND conrelid = ANY (oids)
		UNION SELECT pg_get_viewdef(oid) FROM used, pg_class WHERE relkind = 'v' AND oid = ANY (oids)),
	functions (volatility, source, calls) AS (
		SELECT 'i'::"char", '', string_to_array($2, chr(10)) || ARRAY(SELECT (regexp_matches(text, '(\w+)"?[(]', 'g'))[1] FROM expressions) COLLATE "C"
		UNION SELECT provolatile, text, ARRAY(SELECT (regexp_matches(text || lower(text), '(\w+)"?\s*[(]', 'g'))[1]) COLLATE "C"
		FROM functions, LATERAL (SELECT provolatile, pg_get_functiondef(oid) AS text FROM pg_proc WHERE proname = ANY (calls::name[])
			AND pronamespace <> 'pg_catalog'::regnamespace AND prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('c', 'internal')) OFFSET 0) called)
	SELECT 0, text FROM expressions WHERE text IS NOT NULL
	UNION ALL SELECT CASE WHEN writes AND relhasrules THEN $4::int ELSE $3::int END, '' FROM used, pg_class
		WHERE oid = ANY (oids) AND (relhasrules OR relrowsecurity OR relkind = 'f')
	UNION ALL SELECT CASE WHEN tgisinternal THEN $3 ELSE $4 END, '' FROM used, pg_trigger
		WHERE writes AND tgrelid = ANY (oids) AND (tginitdeferred OR NOT tgisinternal)
	UNION ALL SELECT $6::int, '' FROM pg_proc WHERE provolatile = 'v' AND proname = ANY (ARRAY(SELECT unnest(calls) FROM functions)::name[])
	UNION ALL SELECT $6, '' FROM statement, pg_proc WHERE NOT writes AND provolatile = 'v' AND oid = ANY (ARRAY(
		SELECT oprcode::oid FROM pg_operator WHERE oid >= 16384 UNION ALL SELECT castfunc FROM pg_cast WHERE oid >= 16384
		UNION ALL SELECT unnest(ARRAY[p.oid, aggtransfn, aggfinalfn, aggcombinefn, aggmtransfn, aggminvtransfn, aggmfinalfn])
			FROM pg_proc p LEFT JOIN pg_aggregate ON aggfnoid = p.oid WHERE proname = ANY (names) AND p.oid >= 16384))
	UNION ALL SELECT $6, '' FROM statement, pg_type WHERE NOT writes AND typname = ANY (names) AND typtype = 'd'
	UNION ALL SELECT CASE WHEN volatility = 'v' AND source ~* '(?<!raise )exception|execute|\n LANGUAGE (?!sql|plpgsql)' THEN $4 | $5::int
		WHEN volatility = 'v' OR source ~* 'set_config|advisory' THEN $4 ELSE $3 END, '' FROM functions WHERE volatility <> 'i'`)

func (c *catalogEffects) isOutdated(now int64) bool {
	at := c.readAt.Load()
	return at == 0 || now-at > durationToTicks(maxCatalogAge)
}

// read asks the catalog for the effects, in the transaction of s.
func (c *catalogEffects) read(ctx context.Context, s *Session) error {
	var found effects
	st := newStep(selectCatalogEffects, c.names.all, c.names.called, strconv.Itoa(int(showsTransaction)),
		strconv.Itoa(int(changesSession|runsUnseenCode)), strconv.Itoa(int(hidesWrites)), strconv.Itoa(int(callsVolatile)))
	st.onRow = func(scan func(...any) error) error {
		var listed effects
		var expression string
		err := scan(&listed, &expression)
		scanned, _ := scanEffects("SELECT " + expression)
		found |= listed | scanned&preventsSharing
		return err
	}
	if err := s.execute(ctx, st); err != nil || st.rowErr != nil {
		return cmp.Or(err, st.rowErr)
	}
	c.effects.Store(uint32(found))
	c.readAt.Store(s.pool.clock.Load())
	return nil
}
