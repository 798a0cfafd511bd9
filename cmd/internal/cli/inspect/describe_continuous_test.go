package inspect

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

func TestDescribeSaysWhatWouldBeLost(t *testing.T) {
	t.Parallel()
	inFile := admin.ModuleStatus{Name: "order", Store: &admin.StoreStatus{}}
	onServer := admin.ModuleStatus{Name: "user", Store: &admin.StoreStatus{Postgres: &admin.PostgresStatus{}}}
	require.Equal(t, []string{"off (backup.to)"}, continuousInWords(&admin.NodeStatus{Modules: []admin.ModuleStatus{inFile}}))
	require.Empty(t, continuousInWords(&admin.NodeStatus{Modules: []admin.ModuleStatus{onServer}}))
	for _, c := range []struct {
		backup        admin.ContinuousBackup
		says, trouble string
	}{
		{admin.ContinuousBackup{}, "would be lost now: nothing\nnot covered: user (on PostgreSQL", ""},
		{admin.ContinuousBackup{LagSeconds: 0.312}, "the changes of the last 312ms", ""},
		{admin.ContinuousBackup{LagSeconds: 50, IntervalSeconds: 60}, "the last 50s", ""},
		{admin.ContinuousBackup{LagSeconds: 61.2, Copying: true}, "the last 1m2s; a full copy is under way", "is behind"},
		{admin.ContinuousBackup{UnsavedModules: []string{"order"}, Copying: true, Fault: "no bucket"}, "no copy there yet)\n", "no bucket; would be lost now: ALL DATA of order"},
		{admin.ContinuousBackup{ConflictingGeneration: "a/1"}, "nothing", "another node with this name has written to a/1"},
	} {
		c.backup.Modules = []string{"order"}
		s := &admin.NodeStatus{Modules: []admin.ModuleStatus{inFile, onServer}, ContinuousBackup: &c.backup}
		require.Contains(t, strings.Join(continuousInWords(s), "\n"), c.says)
		trouble := strings.Join(continuousTroubles(s.ContinuousBackup), "\n")
		require.Contains(t, trouble, c.trouble)
		require.Equal(t, c.trouble == "", trouble == "")
	}
}
