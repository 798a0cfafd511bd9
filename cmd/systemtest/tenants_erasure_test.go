package systemtest

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/cmd/systemtest/testdata/hospital"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/erasure"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/wake"
)

// The erased tenant's texts have erasedMarker. The other tenant's have keptMarker if they are from before the erasure.
const (
	erasedTenant, keptTenant = "org-that-goes", "org-that-stays"
	erasedMarker, keptMarker = "ERASED", "KEPT"
	// erasedNotes is large, so that a kill can interrupt their deletion.
	erasedNotes = 30_000
)

var hospitalModules = []string{"ledger", "prices", "ward"}

func TestErasureUnderKills(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("split", func(t *testing.T) { eraseUnderKills(t, "", "gateway,prices", "ward", "ledger") })
	t.Run("one process", func(t *testing.T) {
		testenv.Deep(t)
		eraseUnderKills(t, "", "gateway,prices,ward,ledger")
	})
	t.Run("two replicas", func(t *testing.T) {
		testenv.Deep(t)
		eraseUnderKills(t, directDatabase(t), "gateway,prices,ward,ledger", "gateway,prices,ward,ledger")
	})
}

func eraseUnderKills(t *testing.T, database string, groups ...string) {
	t.Helper()
	h := startHospital(t, database, groups)
	first, last := 0, len(groups)-1
	h.addVisit(erasedTenant, fmt.Sprint(erasedMarker, "?notes=", erasedNotes))
	h.addVisit(keptTenant, keptMarker+"?notes=3")
	h.awaitStoredWork(erasedMarker)
	h.awaitStoredWork(keptMarker)
	h.hold(erasedMarker + "-job")
	h.hold(hospital.HoldOnErase)
	h.addVisit(erasedTenant, erasedMarker+"-job")
	h.awaitHeld(erasedMarker + "-job")
	kept, shared := h.rowsWith(keptMarker), h.rowsWith("SHARED")
	require.Len(t, shared, 2)
	stopTraffic := h.startTraffic()

	require.Contains(t, h.run(exit.Usage, "erase", erasedTenant), "needs --yes")
	require.Contains(t, h.run(exit.Failed, "erase", strings.ToUpper(erasedTenant), "--yes"), "no module has a row of the tenant")
	unwritable := filepath.Join(h.holds, "no", "file")
	require.Contains(t, h.run(exit.Failed, "erase", erasedTenant, "--yes", "--export", unwritable), "create the export")
	require.Contains(t, h.run(exit.OK, "erasures"), "no tenant was erased")

	// The first kill ends the command too, while the erasure waits for the running job.
	exportFile := filepath.Join(t.TempDir(), "export.jsonl")
	command := h.spawn("erase", erasedTenant, "--yes", "--export", exportFile)
	command.AwaitOutput("closing: module ledger waits for")
	command.Kill()
	h.killAndStart(last)
	h.release(erasedMarker + "-job")
	h.awaitErasure(func(r erasure.Report) bool { return r.State == "exporting" })
	h.killAndStart(first)
	require.NoFileExists(t, exportFile)
	require.Contains(t, h.run(exit.Failed, "erase", erasedTenant, "--yes"), "--skip-export")
	require.Len(t, h.rowsWith(erasedMarker)["ward.notes"], erasedNotes)

	visits := len(h.rowsWith(erasedMarker)["ward.visits"])
	command = h.spawn("erase", erasedTenant, "--yes", "--export", exportFile)
	h.awaitHeld(hospital.HoldOnErase)
	command.Kill()
	export, err := os.ReadFile(exportFile)
	require.NoError(t, err)
	require.Equal(t, erasedNotes, strings.Count(string(export), `"notes"`))
	require.Equal(t, visits, strings.Count(string(export), `"visits"`))
	require.Contains(t, string(export), `"charges"`)
	require.NotContains(t, string(export), keptTenant)
	h.killAndStart(last)
	if !h.nodes[last].runs("prices") {
		h.executable.Run(t, "move", "prices", "--to", h.nodes[last].Name, "--config", "none", "--data-dir", h.dir)
	}
	h.release(hospital.HoldOnErase)

	h.awaitErasure(func(erasure.Report) bool { return h.countNotes() < erasedNotes })
	ward := slices.IndexFunc(groups, func(modules string) bool { return strings.Contains(modules, "ward") })
	h.nodes[ward].Kill()
	t.Logf("the kill has left %d notes", h.countNotes())
	h.killAndStart(ward)
	h.awaitErasure(func(r erasure.Report) bool { return r.State == erasure.StateComplete })
	for _, n := range h.nodes {
		if n.runs("gateway") {
			client := &apiClient{t: t, url: n.URL}
			refusal := client.expect(http.StatusNotFound, http.MethodPost, "/visits/late", "", hospital.Header, erasedTenant)
			require.Equal(t, "tenant_erased", refusal.field(t, "code"))
		}
	}
	accepted := stopTraffic()

	require.Empty(t, h.rowsWith(erasedMarker))
	require.Equal(t, []string{"ledger.holon_erasures", "prices.holon_erasures", "ward.holon_erasures"},
		slices.Sorted(maps.Keys(h.rowsWith(erasedTenant))))
	require.Equal(t, shared, h.rowsWith("SHARED"))
	keptNow := h.rowsWith(keptMarker)
	for table, rows := range kept { // holon fills a table of keys only later
		require.Equal(t, rows, keptNow[table], table)
	}
	require.NotEmpty(t, accepted)
	for _, table := range []string{"ward.visits", "ledger.charges"} {
		require.Eventually(t, func() bool {
			rows := strings.Join(h.rowsWith(keptTenant)[table], "\n")
			return !slices.ContainsFunc(accepted, func(text string) bool { return !strings.Contains(rows, text) })
		}, time.Minute, 100*time.Millisecond, "%s lacks a visit that was accepted during the erasure", table)
	}

	require.Regexp(t, erasedTenant+` +complete `, h.run(exit.OK, "erasures"))
	require.Contains(t, h.run(exit.Failed, "export", erasedTenant), "cannot be exported")
	require.Contains(t, h.run(exit.OK, "export", keptTenant), keptMarker)
	require.Contains(t, h.run(exit.Failed, "export", "mistyped"), "no module has a row")
	require.Regexp(t, `ward +0\nthe erasure of the tenant `+erasedTenant+` is complete\n$`, h.run(exit.OK, "erase", erasedTenant, "--yes"))
	var report erasure.Report
	output := h.executable.Run(t, "tenants", "erase", keptTenant, "--yes", "-o", "json", "--config", "none", "--data-dir", h.dir)
	require.NoError(t, json.Unmarshal(output, &report))
	require.Greater(t, report.DeletedRows["ward"], int64(len(accepted)))
	h.nodes[first].AwaitOutput("operator's command done", "tenants erase", keptTenant)
}

// hospitalCluster runs the program of package hospital. database is empty for SQLite.
type hospitalCluster struct {
	t                    *testing.T
	executable           nodetest.Program
	dir, holds, database string
	// flags has the command line of each node, so that a restart keeps its addresses.
	flags [][]string
	nodes []*process
}

func startHospital(t *testing.T, database string, groups []string) *hospitalCluster {
	t.Helper()
	h := &hospitalCluster{t: t, dir: t.TempDir(), holds: t.TempDir(), database: database}
	h.executable = nodetest.Program{Path: "holon-hospital", Env: []string{hospital.HoldVariable + "=" + h.holds}}
	if database != "" {
		h.executable.Run(t, "db", "init", database, "--config", "none")
		h.executable.Env = append(h.executable.Env, "HOLON_DATABASE="+database)
	}
	for i, modules := range groups {
		flags := []string{"--name", fmt.Sprint("n", i+1), "-m", modules}
		flags = append(flags, "--http-addr", nodetest.ReserveAddr(t), "--gossip-addr", nodetest.ReserveAddr(t))
		if i > 0 {
			flags = append(flags, "--join", h.nodes[0].GossipAddr())
		}
		h.flags = append(h.flags, flags)
		h.nodes = append(h.nodes, startProgram(t, h.executable, h.dir, flags...))
	}
	h.awaitCluster()
	return h
}

func (h *hospitalCluster) awaitCluster() {
	var nodes []*nodetest.Node
	for _, n := range h.nodes {
		nodes = append(nodes, n.Node)
	}
	nodetest.AwaitCluster(nodes...)
}

func (h *hospitalCluster) killAndStart(node int) {
	h.nodes[node].Kill()
	h.nodes[node] = startProgram(h.t, h.executable, h.dir, h.flags[node]...)
	h.awaitCluster()
}

// run runs a subcommand of holon tenants, and returns its output.
func (h *hospitalCluster) run(code int, args ...string) string {
	h.t.Helper()
	p := program.Program{Name: "holon", Modules: kernel.OpenAll(hospital.Program().Modules...)}
	return runProgramCLI(h.t, p, code, h.dir, append([]string{"tenants"}, args...)...)
}

func (h *hospitalCluster) spawn(args ...string) *process {
	return spawn(h.t, h.executable.Command(slices.Concat([]string{"tenants"}, args, []string{"--config", "none", "--data-dir", h.dir})...))
}

func (h *hospitalCluster) addVisit(tenant, path string) {
	h.t.Helper()
	(&apiClient{t: h.t, url: h.nodes[0].URL}).expect(http.StatusOK, http.MethodPost, "/visits/"+path, "", hospital.Header, tenant)
}

// startTraffic adds visits for both tenants through each gateway. stop returns the texts of the kept tenant's accepted visits.
func (h *hospitalCluster) startTraffic() (stop func() []string) {
	var gateways []*apiClient
	for _, n := range h.nodes {
		if n.runs("gateway") {
			gateways = append(gateways, &apiClient{t: h.t, url: n.URL})
		}
	}
	ctx, cancel := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	var accepted []string
	running.Go(func() {
		for i := 0; wake.Sleep(ctx, 20*time.Millisecond) == nil; i++ {
			gateway, text := gateways[i%len(gateways)], fmt.Sprintf("live-%05d", i)
			_, _ = gateway.send(http.MethodPost, "/visits/"+erasedMarker+text, "", hospital.Header, erasedTenant) // soon refused
			response, err := gateway.send(http.MethodPost, "/visits/"+text, "", hospital.Header, keptTenant)
			if err == nil && response.code == http.StatusOK {
				accepted = append(accepted, text)
			}
		}
	})
	h.t.Cleanup(running.Wait)
	return func() []string {
		cancel()
		running.Wait()
		return accepted
	}
}

func (h *hospitalCluster) hold(name string) {
	require.NoError(h.t, os.WriteFile(filepath.Join(h.holds, name), nil, 0o600))
}

func (h *hospitalCluster) release(name string) {
	require.NoError(h.t, os.Remove(filepath.Join(h.holds, name)))
}

func (h *hospitalCluster) awaitHeld(name string) {
	h.t.Helper()
	require.Eventually(h.t, func() bool {
		_, err := os.Stat(filepath.Join(h.holds, name+hospital.HeldSuffix))
		return err == nil
	}, time.Minute, 10*time.Millisecond, "%s has not begun", name)
}

func (h *hospitalCluster) awaitErasure(isReached func(erasure.Report) bool) {
	h.t.Helper()
	node := admin.Client{AdminAddr: h.nodes[0].Admin}
	var report erasure.Report
	require.Eventually(h.t, func() bool {
		report = erasure.Report{}
		return node.Get(h.t.Context(), admin.ErasurePath+"?tenant="+erasedTenant, &report) == nil && isReached(report)
	}, time.Minute, 5*time.Millisecond, "the last report is %+v", &report)
}

// awaitStoredWork waits until a visit with notes has left its marker everywhere, and its work only waits.
func (h *hospitalCluster) awaitStoredWork(marker string) {
	h.t.Helper()
	var rows map[string][]string
	var deliveries []string
	require.Eventually(h.t, func() bool {
		rows = h.rowsWith(marker)
		deliveries = rows["ward.deliveries"]
		hasFailed := strings.Count(strings.Join(deliveries, ""), "cannot charge") == 2 // the parked and the pending event
		return hasFailed && len(deliveries) == 2
	}, time.Minute, 100*time.Millisecond, "the deliveries are %q", &deliveries)
	require.Subset(h.t, slices.Collect(maps.Keys(rows)),
		[]string{"ward.visits", "ward.notes", "ledger.charges", "ward.events", "ward.timers", "ward.holon_flow_runs", "ward.stored_replies"})
}

// open returns a connection to a module's data, the prefix of its tables, and the query that lists them.
func (h *hospitalCluster) open(module string) (db *sql.DB, prefix, listTables string) {
	driver, address := "sqlite", "file:"+filepath.Join(h.dir, module+".db")+"?mode=ro&_pragma=busy_timeout(10000)"
	listTables = `SELECT name FROM sqlite_schema WHERE type = 'table'`
	if h.database != "" {
		driver, address, prefix = "pgx", h.database, module+"."
		listTables = `SELECT tablename FROM pg_tables WHERE schemaname = '` + module + `'`
	}
	db, err := sql.Open(driver, address)
	require.NoError(h.t, err)
	return db, prefix, listTables
}

func (h *hospitalCluster) countNotes() int {
	db, prefix, _ := h.open("ward")
	defer db.Close()
	return queryValue[int](h.t, db, `SELECT count(*) FROM `+prefix+`notes WHERE org = '`+erasedTenant+`'`)
}

// rowsWith searches all columns of all tables of all modules. It returns the sorted rows that have the text, by MODULE.TABLE.
func (h *hospitalCluster) rowsWith(text string) map[string][]string {
	found := make(map[string][]string)
	for _, module := range hospitalModules {
		db, prefix, listTables := h.open(module)
		var tables []string
		var name string
		require.NoError(h.t, sqlrows.ForEach(h.t.Context(), db, listTables, nil, []any{&name}, func() { tables = append(tables, name) }))
		for _, table := range tables {
			rows := slices.DeleteFunc(readRowsAsText(h.t, db, prefix+table), func(row string) bool { return !strings.Contains(row, text) })
			if len(rows) > 0 {
				found[module+"."+table] = slices.Sorted(slices.Values(rows))
			}
		}
		require.NoError(h.t, db.Close())
	}
	return found
}

// readRowsAsText returns each row of a table as one string, in which columns of bytes have their raw bytes.
func readRowsAsText(t *testing.T, db *sql.DB, table string) (texts []string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), `SELECT * FROM `+table)
	require.NoError(t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(t, err)
	values := make([]any, len(columns))
	into := make([]any, len(columns))
	for i := range values {
		into[i] = &values[i]
	}
	for rows.Next() {
		require.NoError(t, rows.Scan(into...))
		texts = append(texts, fmt.Sprintf("%s", values))
	}
	require.NoError(t, rows.Err())
	return texts
}
