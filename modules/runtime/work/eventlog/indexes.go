package eventlog

import (
	"context"
	"log/slog"

	"holon/modules/runtime/db/pg/onlineindex"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// postgresIndexes are the indexes that the log of an earlier release lacks. A migration creates them only on small tables.
var postgresIndexes = []onlineindex.Index{
	{Name: "holon_events_by_key", Table: "events", Columns: plainKeyPostgres("key") + ", id"},
	// With the topic and the key, a batch of timers is a range of the index, even if all timers are due at one instant.
	{Name: "holon_timers_in_order", Table: "timers", Columns: "due, topic, key", Replaces: "timers_by_due"},
}

// plainKeyPostgres returns an SQL expression for what the index of events has of a stored key, or of a tenancy.Pattern. That is the
// author's key, so that an operator finds it for all tenants. It is shortened, because an index entry has a limited size.
func plainKeyPostgres(key string) string {
	return `left(split_part(` + key + `, '` + tenancy.Separator + `', 1), 200)`
}

// plainKeySQLite is plainKeyPostgres for SQLite.
func plainKeySQLite(key string) string {
	return `substr(` + key + `, 1, min(instr(` + key + ` || '` + tenancy.Separator + `', '` + tenancy.Separator + `') - 1, 200))`
}

// These are SQL expressions for the ID of the tenant in the column key, which is empty if the key has none. SQLite's counts bytes, because
// its functions for text end at a NUL in the author's key.
const (
	tenantOfKeyPostgres = `split_part(key, '` + tenancy.Separator + `', 2)`
	tenantOfKeySQLite   = `coalesce(CAST(substr(` + afterPlainKeySQLite + `, 1, instr(` + afterPlainKeySQLite + `, ` + separatorSQLite + `) - 1) AS text), '')`
	afterPlainKeySQLite = `substr(CAST(key AS blob), nullif(instr(CAST(key AS blob), ` + separatorSQLite + `), 0) + length(` + separatorSQLite + `))`
	separatorSQLite     = `CAST('` + tenancy.Separator + `' AS blob)`
)

// eventsOfKeySQL returns both texts of a query for the events with the key $6 and ids from $1 to below $2. The query selects columns,
// which begin with the id. order is ASC or DESC. Each engine has its own further condition.
func eventsOfKeySQL(columns, conditionSQLite, conditionPostgres, order, limit string) (sqlite, postgres string) {
	// The events that the table of keys lacks so far are searched in the log.
	sqlite = `SELECT * FROM (SELECT ` + columns + ` FROM {holon_event_keys} CROSS JOIN {events} ON id = event
			WHERE plain_key = ` + plainKeySQLite("$6") + ` AND event >= $1 AND event < min($2, ` + firstUnindexedID + `) AND ` + conditionSQLite + `
			ORDER BY event ` + order + ` LIMIT ` + limit + `)
		UNION ALL SELECT * FROM (SELECT ` + columns + ` FROM {events} WHERE id >= max($1, ` + firstUnindexedID + `) AND id < $2 AND ` + conditionSQLite + `
			ORDER BY id ` + order + ` LIMIT ` + limit + `)
		ORDER BY id ` + order + ` LIMIT ` + limit
	// Only holon_events_by_key serves these comparisons and this order. With an equality, the planner could prefer the order of ids.
	plainKey, wanted := plainKeyPostgres("key"), plainKeyPostgres("$6")
	postgres = `SELECT ` + columns + ` FROM {events} WHERE (` + plainKey + `, id) >= (` + wanted + `, $1) AND (` + plainKey + `, id) < (` + wanted + `, $2)
		AND ` + conditionPostgres + ` ORDER BY ` + plainKey + ` ` + order + `, id ` + order + ` LIMIT ` + limit
	return sqlite, postgres
}

var selectHasKeyIndex = logSQL.addForPostgres(`SELECT EXISTS (SELECT FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE indrelid = '{events}'::regclass AND relname = 'holon_events_by_key' AND indisvalid)`)

// usesKeyIndex reports whether a search should use a text of eventsOfKeySQL. While PostgreSQL lacks the index, that would sort the whole log.
func usesKeyIndex(ctx context.Context, db *database, q preparedStatements, f model.Filter) (uses bool, err error) {
	if f.Key == "" || !db.onPostgres {
		return f.Key != "", nil
	}
	err = q[selectHasKeyIndex].QueryRowContext(ctx).Scan(&uses)
	return uses, err
}

// MaintainIndexes does the work on the log's indexes that must not stop its writers, until that is done or ctx ends.
func (s *eventStore) MaintainIndexes(ctx context.Context, log *slog.Logger) {
	if s.db.onPostgres {
		s.db.indexes.IndexBuilder().Build(ctx, log, postgresIndexes...)
	} else {
		keyTable{s.db}.run(ctx, log)
	}
}
