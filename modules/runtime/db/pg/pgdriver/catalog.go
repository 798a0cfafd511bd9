package pgdriver

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"
	"time"
)

// catalogFacts holds what the server's catalog says about a statement. Statements that differ only in their literals share one value.
type catalogFacts struct {
	names sqlNames
	// effects are those that the statement has through its tables and functions, such as those of a trigger.
	effects atomic.Uint32
	// needsNoScan is true if no table scan could make the statement much faster.
	needsNoScan atomic.Bool
	// readAt is the tick of the pool's clock at which the catalog was read, or 0.
	readAt atomic.Int64
}

// maxCatalogAge is how long catalogFacts stay valid.
const maxCatalogAge = time.Minute

// selectCatalogFacts returns rows with the name of a fact, a definition to scan, or both. $1 and $2 are the fields of sqlNames.
//
// The tables include partitions, and those that a foreign key's action changes. A query can also reach a volatile function through an
// aggregate, a domain's check or the notation row.function. Its text does not show which operators and casts it uses, so all count that
// are not built in. The OIDs of those begin at 16384.
var selectCatalogFacts = newInternalStatement(`WITH RECURSIVE statement AS MATERIALIZED (
		SELECT names, string_to_array($2, chr(10))::name[] AS calls, names && '{insert,update,delete,merge,truncate}' AS writes,
			names && '{insert,default}' AS inserts
		FROM CAST(string_to_array($1, chr(10)) AS name[]) AS names),
	tables (oid, is_named) AS (
		SELECT c.oid, true FROM statement, pg_class c WHERE relname = ANY (names)
			AND (pg_table_is_visible(c.oid) OR (SELECT nspname FROM pg_namespace WHERE oid = relnamespace) = ANY (names))
		UNION SELECT next.* FROM tables t, LATERAL (SELECT inhrelid, is_named FROM pg_inherits WHERE inhparent = t.oid
			UNION SELECT tgconstrrelid, false FROM pg_trigger WHERE tgrelid = t.oid AND tgfoid::regproc::text ~ 'RI_FKey_(cascade|set)') next),
	used AS MATERIALIZED (SELECT *, ARRAY(SELECT oid FROM tables) AS oids FROM statement),
	functions AS MATERIALIZED (
		SELECT provolatile, proconfig, lanname IN ('sql', 'plpgsql') AS is_readable, coalesce(nullif(prosrc, ''), pg_get_functiondef(p.oid)) AS source
		FROM pg_proc p JOIN pg_language l ON l.oid = prolang
		WHERE pronamespace <> 'pg_catalog'::regnamespace AND lanname NOT IN ('c', 'internal') AND p.oid = ANY (ARRAY(
			SELECT oid FROM used, pg_proc WHERE proname = ANY (calls) UNION SELECT tgfoid FROM used, pg_trigger WHERE writes AND tgrelid = ANY (oids))))
	SELECT '', pg_get_expr(adbin, adrelid) FROM used, pg_attrdef WHERE inserts AND adrelid = ANY (oids)
	UNION ALL SELECT '', (SELECT typdefault FROM pg_type WHERE oid = atttypid) FROM used, pg_attribute WHERE inserts AND attrelid = ANY (oids)
	UNION ALL SELECT '', pg_get_expr(conbin, conrelid) FROM used, pg_constraint WHERE writes AND conrelid = ANY (oids)
	UNION ALL SELECT '', concat(pg_get_expr(polqual, polrelid), ';', pg_get_expr(polwithcheck, polrelid)) FROM used, pg_policy WHERE polrelid = ANY (oids)
	UNION ALL SELECT '', pg_get_ruledef(oid) FROM used, pg_rewrite WHERE ev_class = ANY (oids) AND (writes OR ev_type = '1')
	UNION ALL SELECT CASE WHEN is_readable THEN '' ELSE 'unseen code' END, source FROM functions WHERE is_readable OR provolatile = 'v'
	UNION ALL SELECT '', unnest(proconfig) FROM functions
	UNION ALL SELECT 'hidden writes', NULL FROM functions WHERE provolatile = 'v' AND (source ~* '(?<!raise )exception|execute' OR NOT is_readable)
	UNION ALL SELECT 'side effects', NULL FROM used WHERE EXISTS (SELECT FROM functions WHERE provolatile <> 'i')
		OR EXISTS (SELECT FROM pg_class WHERE oid = ANY (oids) AND (relhasrules OR relkind = 'f'))
		OR EXISTS (SELECT FROM pg_proc WHERE provolatile = 'v' AND proname = ANY (calls))
		OR EXISTS (SELECT FROM pg_type WHERE typname = ANY (names) AND typtype = 'd')
	UNION ALL SELECT 'side effects', NULL FROM used, pg_proc WHERE NOT writes AND provolatile = 'v' AND oid = ANY (ARRAY(
		SELECT oprcode::oid FROM pg_operator WHERE oid >= 16384 UNION ALL SELECT castfunc FROM pg_cast WHERE oid >= 16384
		UNION ALL SELECT unnest(ARRAY[p.oid, aggtransfn, aggfinalfn, aggcombinefn, aggmtransfn, aggminvtransfn, aggmfinalfn])
			FROM pg_proc p LEFT JOIN pg_aggregate ON aggfnoid = p.oid WHERE proname = ANY (names) AND p.oid >= 16384))
	UNION ALL SELECT 'small tables', NULL FROM pg_class WHERE oid = ANY (ARRAY(SELECT oid FROM tables WHERE is_named)) AND relkind IN ('r', 'm')
		HAVING sum(greatest(reltuples, pg_stat_get_live_tuples(oid))) <= ` + maxRowsOfSmallTables)

// maxRowsOfSmallTables is how many rows an index can supply within a few milliseconds.
const maxRowsOfSmallTables = "5000"

var effectsByFact = map[string]effects{"unseen code": effectsOfUnseenCode, "hidden writes": hidesWrites, "side effects": hasSideEffects}

func (c *catalogFacts) isOutdated(now int64) bool {
	at := c.readAt.Load()
	return at == 0 || now-at > durationToTicks(maxCatalogAge)
}

// read asks the catalog, in the transaction of s. The definitions in the answer can name further tables and functions, so read asks again
// until it finds no new name.
func (c *catalogFacts) read(ctx context.Context, s *Session) error {
	scanner := &effectScanner{readsDefinitions: true, all: strings.Split(c.names.all, "\n"), called: strings.Split(c.names.called, "\n")}
	namesSmallTables, err := askCatalog(ctx, s, scanner)
	reachesSmallTables := namesSmallTables
	for asked := c.names; err == nil && asked != scanner.names(); {
		asked = scanner.names()
		reachesSmallTables, err = askCatalog(ctx, s, scanner)
	}
	if err != nil {
		return err
	}
	found := scanner.effects & (changesState | takesSessionLock | hidesWrites | hasSideEffects)
	if found&changesSession != 0 {
		found |= runsUnseenCode
	}
	c.effects.Store(uint32(found))
	if c.names.has("select") {
		c.needsNoScan.Store(reachesSmallTables)
	} else { // what a trigger writes, and the target of an INSERT, are not scanned
		isPlainInsert := c.names.has("insert") && !c.names.has("merge")
		c.needsNoScan.Store(namesSmallTables || isPlainInsert)
	}
	c.readAt.Store(s.pool.clock.Load())
	return nil
}

// askCatalog adds the effects and the definitions behind the scanner's names to the scanner.
func askCatalog(ctx context.Context, s *Session, scanner *effectScanner) (hasSmallTables bool, err error) {
	names := scanner.names()
	st := newStep(selectCatalogFacts, names.all, names.called)
	st.onRow = func(scan func(...any) error) error {
		var fact string
		var definition []byte
		err := scan(&fact, &definition)
		scanner.scan(string(definition))
		scanner.effects |= effectsByFact[fact]
		hasSmallTables = hasSmallTables || fact == "small tables"
		return err
	}
	err = s.execute(ctx, st)
	return hasSmallTables, cmp.Or(err, st.rowErr)
}
