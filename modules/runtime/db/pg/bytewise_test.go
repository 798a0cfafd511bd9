package pg_test

import (
	"database/sql"
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestBytewiseColumns checks that the listed columns get their collation at each start, and only on a database that needs it.
func TestBytewiseColumns(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bytewise := postgrestest.Start(t).Database(t)
	do := func(address, statement string) (result string) {
		db, err := sql.Open("pgx", address)
		require.NoError(t, err)
		defer func() { require.NoError(t, db.Close()) }()
		if err := db.QueryRowContext(t.Context(), statement).Scan(&result); err != nil {
			require.ErrorIs(t, err, sql.ErrNoRows)
		}
		return result
	}
	var log strings.Builder
	collatedAfterStart := func(address string) string {
		p := storagetest.PostgresParams(t, address)
		p.Migrations.(fstest.MapFS)["bytewise.txt"] = &fstest.MapFile{Data: []byte("# notes.body\nnotes.id\ntags # all of it\nnotes.tag\n")}
		p.Log = slog.New(slog.NewTextHandler(&log, nil))
		s := storagetest.NewStore(t, p)
		require.NoError(t, s.Open(t.Context()))
		require.NoError(t, s.Close(t.Context()))
		return do(address, `SELECT coalesce(string_agg(table_name || '.' || column_name, ' ' ORDER BY table_name, column_name), '')
			FROM information_schema.columns WHERE table_schema = 'order' AND collation_name = 'C'`)
	}
	require.Empty(t, collatedAfterStart(bytewise), "what earlier releases made must not be locked or rebuilt")

	do(bytewise, `CREATE DATABASE english TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'`)
	english := bytewise[:strings.LastIndexByte(bytewise, '/')] + "/english"
	require.Equal(t, "notes.id tags.note tags.tag", collatedAfterStart(english))
	require.Contains(t, log.String(), "names=[notes.tag]")
	do(english, `ALTER TABLE "order".notes ALTER id TYPE text COLLATE "default"`) // as a dump of the first database has it
	require.Equal(t, "notes.id tags.note tags.tag", collatedAfterStart(english))
}
