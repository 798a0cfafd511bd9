package archive_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/benbjohnson/litestream"
	"github.com/benbjohnson/litestream/file"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/archive/archivetest"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/cmd/internal/datadir"
)

// TestFormat1 reads files that the first release with a continuous backup has written. They never change.
func TestFormat1(t *testing.T) {
	t.Parallel()
	fixture := filepath.Join("testdata", "format-1")
	c := findRestorePoint(t, fixture, time.Time{})
	require.Equal(t, archive.PointInTime{TXID: 4, At: monday.Add(3 * time.Second)}, c.Instant)
	require.Equal(t, map[string]int{"user": 3}, fetchRowCounts(t, c))
	require.Equal(t, "b", c.Departures["order"].To)
	require.Equal(t, "c0ffee", c.Generation.Cluster)
	require.Len(t, c.Generation.Follows, 1)
	require.Equal(t, monday.Add(-72*time.Hour), c.Generation.CorrectTime(c.Instant.At))
	require.Contains(t, string(c.ModuleMovesJSON()), `"given"`)
	require.Equal(t, rowCountsOfBoth(2), fetchRowCounts(t, findRestorePoint(t, fixture, time.Time{}, "order", "user")))

	dir := t.TempDir()
	theirs := litestream.NewReplicaWithClient(nil, file.NewReplicaClient(c.Generation.ModuleFolder("user").String()))
	require.NoError(t, theirs.Restore(t.Context(), litestream.RestoreOptions{OutputPath: filepath.Join(dir, "user.db")}))
	require.Equal(t, 3, archivetest.CountRestoredRows(t, dir, "user"), "Litestream's own client finds all levels")

	text, err := os.ReadFile(filepath.Join(fixture, "user.backup"))
	require.NoError(t, err)
	readWith := func(generation archive.ID) archive.ModuleState {
		changed := bytes.ReplaceAll(text, []byte(c.Generation.ID), []byte(generation))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "user.backup"), changed, 0o600))
		state, err := archive.ReadModuleState(dir, "user")
		require.NoError(t, err)
		return state
	}
	if birth := datadir.BirthTime(dir); !birth.IsZero() {
		require.Zero(t, readWith(archive.NewID("a", birth.Add(-time.Second))), "a copy is younger than the generation")
	}
	own := archive.NewID("a", time.Now())
	state := readWith(own)
	require.Equal(t, archive.ModuleState{Mark: state.Mark, StoreID: c.Generation.Stores["user"], To: "/backups", Generation: own,
		Follows: c.Generation.Follows, Unfinished: state.Unfinished, TXID: 4, At: c.Instant.At, Closed: "closed"}, state)
	require.Len(t, archive.Predecessors(state, state), 3)

	require.NoError(t, archive.WriteModuleState(dir, "user", state))
	again, err := archive.ReadModuleState(dir, "user")
	require.NoError(t, err)
	require.Equal(t, state, again)
}

// FuzzGeneration parses arbitrary generation.json files. The names in an accepted file must not lead outside its folder.
func FuzzGeneration(f *testing.F) {
	const id = "shop/20261123T050000.000Z-abcdefgh"
	for _, seed := range [][2]string{{id, "user"}, {"../" + id, "user"}, {"../20261123T050000.000Z-abcdefgh", "user"}, {id, "../user"}, {"", ""}} {
		text, err := json.Marshal(map[string]any{"format": 1, "id": seed[0], "stores": map[string]string{seed[1]: "s"}})
		require.NoError(f, err)
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		root := targettest.NewFolderTarget(t)
		require.NoError(t, os.WriteFile(filepath.Join(root.String(), archive.GenerationFile), text, 0o600))
		l, err := archive.ScanGenerations(t.Context(), root)
		require.NoError(t, err)
		require.Equal(t, 1, len(l.Generations)+len(l.Unreadable))
		for _, g := range l.Generations {
			require.True(t, filepath.IsLocal(string(g.ID)) && strings.Count(string(g.ID), "/") == 1, g.ID)
			for _, module := range g.Modules() {
				require.Equal(t, root.String(), filepath.Dir(filepath.Join(root.String(), module)))
			}
		}
	})
}
