package systemtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

func TestRelease06StartsUntilATenantIsErased(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	const current = "holon-clinic"
	old := buildTestProgram(t, "0.6", "clinic", "Main(%q)")
	for _, engine := range []string{"SQLite", "PostgreSQL"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			var flags []string
			if engine != "SQLite" {
				flags = []string{"--database", postgrestest.Database(t)}
				runBinary(t, old, "db", "init", flags[1])
			}
			start := func(binary string) *process { return startProgram(t, nodetest.Program{Path: binary}, dir, flags...) }
			start(old).Stop()
			start(current).Stop()

			node := start(old)
			client := &apiClient{t: t, url: node.URL}
			client.expect(200, "POST", "/visits/1", "")
			node.Stop()

			node = start(current)
			node.RunCommand("tenants", "erase", "a", "--yes")
			node.Stop()
			require.Contains(t, sqlReleases{t: t}.refusedStart(old, dir, flags...), "release 0.6 cannot write to it (schema of erased tenants 1")
		})
	}
}
