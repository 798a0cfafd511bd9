package homecheck

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/topology"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
)

// TestOriginOfAStoreOnAServerIsDropped covers holon db copy right after a restore. An origin that stayed would delay every later start.
func TestOriginOfAStoreOnAServerIsDropped(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	schema := fstest.MapFS{"0001_rows.sql": {Data: []byte("-- +goose Up\nCREATE TABLE rows (n BIGINT);")}}
	inFile, err := moduledb.New(moduledb.Params{Module: "order", Dir: dir, Migrations: schema, NewStore: true, Log: log})
	require.NoError(t, err)
	require.NoError(t, inFile.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, inFile.Close(context.WithoutCancel(t.Context()))) })
	database, err := postgres.Parse("postgres://holon@127.0.0.1/holon") // it is never opened
	require.NoError(t, err)
	onServer, err := moduledb.New(moduledb.Params{Module: "user", Dir: dir, Migrations: schema, Server: &moduledb.Server{Database: database}, Log: log})
	require.NoError(t, err)

	stores := []*moduledb.DB{inFile, onServer}
	r := RestoredStores{DataDir: dir, Origins: map[string]topology.RestoreOrigin{}}
	for _, d := range stores {
		r.Origins[d.Module()] = topology.RestoreOrigin{StoreID: d.StoreID()}
		require.NoError(t, r.Origins[d.Module()].Write(dir, d.Module()))
	}
	r.dropOutdatedRestoreRecords(stores)
	saved, err := topology.ReadOrigins(dir, []string{"order", "user"})
	require.NoError(t, err)
	require.Equal(t, []string{"order"}, slices.Collect(maps.Keys(saved)))
	require.Equal(t, []string{"order"}, slices.Collect(maps.Keys(r.Origins)))

	require.NotNil(t, r.newDataOverwriteCheck(inFile))
	r.Origins["order"] = topology.RestoreOrigin{StoreID: "restored earlier"}
	require.Nil(t, r.newDataOverwriteCheck(inFile), "holon move --force has brought another store")
}
