package systemtest

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/cmd/systemtest/testdata/billing"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
)

// TestOperatorTellsTenantsApart gives two tenants, and work for no tenant, the same keys.
func TestOperatorTellsTenantsApart(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("one process on SQLite", func(t *testing.T) { operateTenants(t, []string{"gateway,billing"}) })
	t.Run("split on PostgreSQL", func(t *testing.T) {
		url := directDatabase(t)
		nodetest.Program{Path: "holon-billing"}.Run(t, "db", "init", url, "--config", "none")
		operateTenants(t, []string{"gateway", "billing"}, "HOLON_DATABASE="+url)
	})
}

func operateTenants(t *testing.T, groups []string, env ...string) {
	t.Helper()
	executable := nodetest.Program{Path: "holon-billing", Env: env}
	nodes := executable.StartCluster(t, t.TempDir(), groups, "--keep-requests", "50", "--log-level", "debug")
	withTenants := program.Program{Name: "holon", Modules: kernel.OpenAll(billing.Program().Modules...)}
	o := tenantOperator{t: t, program: withTenants, gateway: nodes[0], billing: nodes[len(nodes)-1]}
	client := &apiClient{t: t, url: o.gateway.URL}
	for _, tenant := range []string{"acme", "a&b", ""} {
		client.expect(http.StatusOK, http.MethodPost, "/invoices/1001", "", billing.Header, tenant)
	}
	client.expect(http.StatusOK, http.MethodPost, "/invoices/10011", "", billing.Header, "acme")
	client.expect(http.StatusInternalServerError, http.MethodPost, "/invoices/", "", billing.Header, "acme")
	client.expect(http.StatusInternalServerError, http.MethodGet, "/totals/error", "", billing.Header, "acme")
	client.expect(http.StatusInternalServerError, http.MethodGet, "/totals/panic", "", billing.Header, "acme")
	o.awaitRows("events ls --state parked", "1001 acme", "1001 a&b", "1001 -", "10011 acme")
	o.awaitRows("flows ls --status parked", "1001 acme", "1001 a&b", "1001 -", "10011 acme")

	o.checkRequests()
	o.checkEvents()
	o.checkTimers()
	o.checkRuns()
	require.Equal(t, "a&b\n", string(executable.Run(t, "whoami", "--tenant", "a&b")))
	require.Regexp(t, `(?s)\nbilling v.*apart by the context value org.*\ngateway v.*shared by all tenants`, o.run(0, "describe"))

	for _, message := range []string{"event parked", "subscriber returned an error", "a run of a flow is parked"} {
		o.billing.AwaitOutput(message, "key=1001 ", "tenant=a&b")
	}
	o.billing.AwaitOutput("handler panicked", "tenant=acme")
	for _, message := range []string{"request answered", "request failed", "request panicked"} {
		o.gateway.AwaitOutput(message, "tenant=acme")
	}
	for _, n := range nodes {
		n.Kill()
		output := n.FinalOutput()
		require.NotRegexp(t, scopedKeyPattern, output)
		require.NotRegexp(t, `tenant=.*tenant=`, output)
	}
}

// scopedKeyPattern matches the separator in a stored key, also if it is escaped.
const scopedKeyPattern = `(?i)\x{FDD0}|\\ufdd0|U\+FDD0|%EF%B7%90`

// tenantOperator runs the commands of package billing's program.
type tenantOperator struct {
	t                *testing.T
	program          program.Program
	gateway, billing *nodetest.Node
}

// run returns the output of a command line, which must end with the exit code and show no stored key.
func (o tenantOperator) run(code int, line string) string {
	o.t.Helper()
	n := o.billing
	if strings.HasPrefix(line, "requests") {
		n = o.gateway
	}
	out := runProgramCLI(o.t, o.program, code, n.Dir, append(strings.Fields(line), "--node", n.Name)...)
	require.NotRegexp(o.t, scopedKeyPattern, out, line)
	return out
}

// rows returns the column TENANT of the first table that a command prints, each cell after that of the column before.
func (o tenantOperator) rows(line string) (rows []string) {
	o.t.Helper()
	table, _, _ := strings.Cut(o.run(0, line), "\n\n")
	lines := slices.Collect(strings.Lines(table))
	if column := slices.Index(strings.Fields(lines[0]), "TENANT"); column > 0 {
		for _, row := range lines[1:] {
			rows = append(rows, strings.Join(strings.Fields(row)[column-1:column+1], " "))
		}
	}
	return rows
}

func (o tenantOperator) awaitRows(line string, want ...string) {
	o.t.Helper()
	rows := o.rows(line)
	for began := time.Now(); len(rows) < len(want) && time.Since(began) < time.Minute; <-time.After(50 * time.Millisecond) {
		rows = o.rows(line)
	}
	require.ElementsMatch(o.t, want, rows, line)
}

func (o tenantOperator) checkRequests() {
	t := o.t
	o.awaitRows("requests --failed --tenant acme", "/invoices/ acme", "/totals/{how} acme", "/totals/{how} acme")
	o.awaitRows("requests --tenant a&b", "/invoices/{number} a&b")
	o.awaitRows("requests --key 1001 --tenant acme", "/invoices/{number} acme")
	var list admin.RequestList
	require.NoError(t, json.Unmarshal([]byte(o.run(0, "requests --tenant a&b -o json")), &list))
	timeline := o.run(0, "requests "+list.Items[0].TraceID)
	require.Regexp(t, `\ntenant +a&b\n`, timeline)
	require.Regexp(t, `timer billing.overdue.*\[key 1001\]  \[tenant a&b\]`, timeline)
	require.NotContains(t, timeline, "acme", "the parked event of another tenant has only the same key")
}

func (o tenantOperator) checkEvents() {
	t := o.t
	require.ElementsMatch(t, []string{"1001 acme", "1001 a&b", "1001 -"}, o.rows("events ls --state parked --key 1001"))
	var list admin.EventList
	require.NoError(t, json.Unmarshal([]byte(o.run(0, "events ls --state parked --tenant a&b -o json")), &list))
	require.Len(t, list.Items, 1)
	require.Regexp(t, `\nkey +1001 .*\ntenant +a&b\n`, o.run(0, "events show "+list.Items[0].ID))
	require.Contains(t, o.run(0, "events retry --state parked --tenant a&b"), "1 delivery is due")
	require.Contains(t, o.run(0, "events drop --state parked --key 1001 --tenant acme"), "1 delivery is dropped")
	require.Contains(t, o.run(0, "events replay --subscriber billing.letters --tenant acme"), "2 events go")
}

func (o tenantOperator) checkTimers() {
	t := o.t
	var tail admin.EventTailReply
	o.billing.GetAdminJSON("/events/tail?topic=billing.overdue", &tail)
	require.Contains(t, o.run(1, "events due billing.overdue 1001 --cancel"), "(no tenant), a&b, acme\n  → add --tenant ID")
	require.ElementsMatch(t, []string{"1001 acme", "1001 a&b", "1001 -"}, o.rows("events due billing.overdue 1001"))
	require.ElementsMatch(t, []string{"1001 acme", "10011 acme"}, o.rows("events due --tenant acme"))
	require.Contains(t, o.run(1, "events due billing.overdue 10011 --cancel --tenant a&b"), "the tenant a&b has no such timer")
	o.run(0, "events due billing.overdue 1001 --cancel --no-tenant")
	require.Contains(t, o.run(0, "events due billing.overdue 10011 --now"), "10011 of the tenant acme is published now")
	o.run(0, "events due billing.overdue 1001 --now --tenant a&b")
	o.awaitRows("events ls --topic billing.overdue", "10011 acme", "1001 a&b")
	require.Equal(t, []string{"1001 acme"}, o.rows("events due"))

	o.billing.GetAdminJSON("/events/tail?topic=billing.overdue&tenant=acme&wait=5s&cursor="+tail.Cursor, &tail)
	require.Len(t, tail.Items, 1)
	require.Equal(t, []string{"10011", "acme"}, []string{tail.Items[0].Key, tail.Items[0].Tenant})
}

func (o tenantOperator) checkRuns() {
	t := o.t
	for _, verb := range []string{"show", "drop"} {
		require.Contains(t, o.run(1, "flows "+verb+" billing.collect 1001"), "(no tenant), a&b, acme\n  → add --tenant ID")
	}
	require.Contains(t, o.run(0, "flows show billing.collect 10011"), `"10011" of the tenant acme: parked`)
	require.Contains(t, o.run(0, "flows show billing.collect 1001 --no-tenant"), `"1001": parked`)
	require.Contains(t, o.run(1, "flows show billing.collect 10011 --no-tenant"), "found no run")
	require.Contains(t, o.run(0, "flows drop billing.collect --parked --tenant acme"), "changed 2 runs")
	require.ElementsMatch(t, []string{"1001 a&b", "1001 -"}, o.rows("flows ls --status parked"))
	o.run(0, "flows drop billing.collect 1001 --no-tenant")
	o.run(0, "flows restart billing.collect 1001 --tenant acme")
	o.awaitRows("flows ls --status parked", "1001 acme", "1001 a&b")
	require.ElementsMatch(t, []string{"1001 a&b"}, o.rows("flows ls --tenant a&b"))
}
