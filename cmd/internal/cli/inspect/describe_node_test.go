package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules/gateway/runtime/gatewaystatus"
)

// TestNodeOfAnotherBinary checks that describe reports the modules of a node that this binary does not have.
func TestNodeOfAnotherBinary(t *testing.T) {
	t.Parallel()
	s := &admin.NodeStatus{Modules: []admin.ModuleStatus{{Name: "order"}, {Name: "billing"}}}
	known, unknown := partitionModulesByBinary(s, testProgram)
	require.Equal(t, []string{"order"}, known)
	require.Equal(t, []string{"billing"}, unknown)
	var out strings.Builder
	require.NoError(t, writeNodeDetails(&out, testProgram, s, "data", time.Now()))
	require.Contains(t, out.String(), "!! the node runs modules that this binary does not have: billing")
}

func TestDescribeSaysWhatWouldBeLost(t *testing.T) {
	t.Parallel()
	inFile := admin.ModuleStatus{Name: "order", Store: &admin.StoreStatus{}}
	onServer := admin.ModuleStatus{Name: "user", Store: &admin.StoreStatus{Postgres: &admin.PostgresStatus{}}}
	require.Equal(t, []string{"off (backup.to)"}, continuousBackupLines(&admin.NodeStatus{Modules: []admin.ModuleStatus{inFile}}))
	require.Empty(t, continuousBackupLines(&admin.NodeStatus{Modules: []admin.ModuleStatus{onServer}}))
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
		require.Contains(t, strings.Join(continuousBackupLines(s), "\n"), c.says)
		problem := strings.Join(continuousBackupProblems(s.ContinuousBackup), "\n")
		require.Contains(t, problem, c.trouble)
		require.Equal(t, c.trouble == "", problem == "")
	}
}

func TestCertificateProblems(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 12, 21, 8, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	require.Equal(t, []string{
		"certificate in soon.pem: it expires at 2026-12-23T08:00:00Z (replace it)",
		"certificate of new.example: there is none yet, and the request for a new one failed: no way; the next attempt is at 2026-12-21T08:02:00Z (holon routes reload tries at once)",
		"certificate of old.example: it expired at 2026-12-20T08:00:00Z, and the request for a new one failed: no way; the next attempt is at 2026-12-21T08:02:00Z (holon routes reload tries at once)",
	}, certificateProblems([]gatewaystatus.Certificate{
		{Hosts: []string{"a.example"}, File: "good.pem", Until: now.Add(30 * day)},
		{Hosts: []string{"b.example"}, File: "soon.pem", Until: now.Add(2 * day)},
		{Hosts: []string{"well.example"}, Until: now.Add(2 * day)},
		{Hosts: []string{"ordered.example"}},
		{Hosts: []string{"new.example"}, Fault: "no way", NextOrder: now.Add(2 * time.Minute)},
		{Hosts: []string{"old.example"}, Until: now.Add(-day), Fault: "no way", NextOrder: now.Add(2 * time.Minute)},
	}, now))
}
