package systemtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/clinic"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestWorkOf06ForAllTenantsFinishes lets release 0.6 store timers and runs under All, first alone and then behind a gateway of this release.
func TestWorkOf06ForAllTenantsFinishes(t *testing.T) {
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
			with := func(gateway, module string, work func(*apiClient, *process)) {
				first := startProgram(t, nodetest.Program{Path: module}, dir, append([]string{"-m", "clinic"}, flags...)...)
				second := startProgram(t, nodetest.Program{Path: gateway}, dir,
					append([]string{"--name", "n2", "-m", "gateway", "--join", first.GossipAddr()}, flags...)...)
				nodetest.AwaitCluster(first.Node, second.Node)
				work(&apiClient{t: t, url: second.URL}, first)
				first.AwaitEventsDelivered()
				second.Stop()
				first.Stop()
			}

			with(old, old, func(c *apiClient, _ *process) {
				c.expect(200, "POST", "/visits/1", "")
				c.expect(200, "POST", "/visits/2", "")
			})
			with(current, old, func(c *apiClient, _ *process) {
				c.expect(200, "POST", "/visits/3", "")
				c.expect(500, "GET", "/visits/", "", clinic.NoneHeader, "1")
				c.expect(500, "DELETE", "/visits/1", "", clinic.NoneHeader, "1")
			})
			with(current, current, func(c *apiClient, module *process) {
				c.expect(500, "POST", "/visits/4", "")
				c.expect(500, "DELETE", "/visits/2", "")
				require.JSONEq(t, "true", string(c.expect(200, "DELETE", "/visits/2", "", clinic.NoneHeader, "1").body))
				for _, number := range []string{"1", "3"} {
					module.RunCommand("events", "due", "clinic.due", number, "--now")
					c.expect(200, "GET", "/visits/"+number, "", clinic.NoneHeader, "1")
				}
				require.JSONEq(t, `["a1 reminded closed", "b1 reminded closed", "a2 open", "b2 open", "a3 reminded closed", "b3 reminded closed"]`,
					string(c.expect(200, "GET", "/visits/", "").body))
			})
		})
	}
}
