package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node/credentials"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// TestIdleNodeHasFewSeries checks that a node without clients has fewer than 400 series after repeated probes and scrapes.
func TestIdleNodeHasFewSeries(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	rounds := 3
	if testenv.Proving() {
		rounds = 70
	}
	placements := map[string][]*process{
		"files":              startGroups(t, binary, []string{"all"}),
		"files, split":       startGroups(t, binary, []string{"gateway,registry", "user", "order"}),
		"PostgreSQL, shared": startGroups(t, binary, []string{"all", "all", "order"}, "--database", newDatabase(t)),
	}
	for range rounds {
		for _, nodes := range placements {
			for _, n := range nodes {
				(&apiClient{t: t, url: "http://" + n.Admin}).expect(200, "GET", "/readyz", "")
				n.metrics()
			}
			(&apiClient{t: t, url: nodes[0].URL}).expect(200, "GET", "/health?ready=true", "")
		}
		<-time.After(time.Second) // give the periodic calls between nodes time to happen
	}
	for name, nodes := range placements {
		for _, n := range nodes {
			count := len(n.series())
			t.Logf("%s, %s: %d series", name, n.Name, count)
			require.Less(t, count, 400, "%s:\n%s", name, n.metrics())
			// Only order is checked, because user writes its signing keys when it starts.
			require.NotRegexp(t, `holon_storage_\w+_bucket{module="order"`, n.metrics(), "%s: each further module with data would add 40 series", name)
		}
	}
}

var bucketLabel = regexp.MustCompile(`,?\ble="([^"]*)"`)

// metricSignatures returns holon's own metrics without their values: a line for each type, and for each series with its labels. The buckets
// of a histogram share a line.
func metricSignatures(metrics string) (lines []string) {
	bounds := make(map[string]string)
	for line := range strings.Lines(metrics) {
		series := line[:strings.LastIndexByte(line, ' ')]
		switch bound := bucketLabel.FindStringSubmatch(series); {
		case strings.HasPrefix(line, "# TYPE holon_"):
			lines = append(lines, strings.TrimSpace(line))
		case !strings.HasPrefix(line, "holon_"):
		case bound != nil:
			bounds[bucketLabel.ReplaceAllString(series, "")] += " " + bound[1]
		default:
			lines = append(lines, series)
		}
	}
	for series, all := range bounds {
		lines = append(lines, series+all)
	}
	slices.Sort(lines)
	return lines
}

// TestMetricsKeepTheirNames checks that every series which release 0.6 showed after the same requests still exists.
func TestMetricsKeepTheirNames(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	nodes := startGroups(t, binary, []string{"gateway,registry,user", "order"})
	ada := &apiClient{t: t, url: nodes[0].URL}
	id := ada.register("ada@example.com")
	placed := ada.expect(201, "POST", "/orders", oneBookOrder, "Idempotency-Key", "k").field(t, "id")
	ada.expect(200, "GET", "/orders/"+placed, "")
	ada.expect(404, "GET", "/orders/"+id, "")
	ada.expect(404, "GET", "/nothing", "")
	for _, n := range nodes {
		n.AwaitEventsDelivered()
	}
	kept, err := os.ReadFile(filepath.Join("testdata", "metrics-0.6.txt"))
	require.NoError(t, err)
	var missing []string
	for began := time.Now(); time.Since(began) < time.Minute; <-time.After(50 * time.Millisecond) { // the last effect is counted a moment later
		today := metricSignatures(nodes[0].metrics() + nodes[1].metrics())
		missing = slices.DeleteFunc(strings.Split(strings.TrimSpace(string(kept)), "\n"), func(line string) bool { return slices.Contains(today, line) })
		if len(missing) == 0 {
			break
		}
	}
	require.Empty(t, missing)

	requireTools(t, "promtool")
	for _, n := range nodes {
		check := exec.CommandContext(t.Context(), "promtool", "check", "metrics")
		check.Stdin = strings.NewReader(n.metrics())
		out, err := check.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}

// TestMetricsOfTheNode checks the metrics for the version, the configured limits, and a certificate that is replaced while the node
// runs.
func TestMetricsOfTheNode(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	authority, err := credentials.CreateAuthority(t.TempDir(), false)
	require.NoError(t, err)
	bundle := filepath.Join(dir, "n1.pem")
	issue := func(lasts time.Duration) *trust.Bundle {
		b, err := authority.Issue(trust.Subject{Node: "n1", Modules: testedProgram.ModuleNames()}, time.Now(), lasts)
		require.NoError(t, err)
		text, err := b.Encode()
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(bundle+".new", text, 0o600))
		require.NoError(t, os.Rename(bundle+".new", bundle))
		return b
	}
	first := issue(time.Hour)
	n := startWithEnv(t, []string{"HOLON_USER_HASHES=3", "HOLON_GATEWAY_MAX_CONNECTIONS=70", "HOLON_GATEWAY_SHED=all"}, dir,
		"--bundle", bundle, "--delivery-max-backlog", "2000")
	(&apiClient{t: t, url: n.URL}).register("ada@example.com")

	got := n.series()
	for series, want := range map[string]int64{
		`holon_node_certificate_start_timestamp_seconds`:            first.From.Unix(),
		`holon_node_certificate_end_timestamp_seconds`:              first.Until.Unix(),
		`holon_capacity_limit{name="",resource="password_hashes"}`:  3,
		`holon_capacity_limit{name="",resource="http_connections"}`: 70,
		`holon_capacity_used{name="",resource="http_connections"}`:  1,
		`holon_capacity_limit{name="order",resource="backlog"}`:     2000,
		`holon_capacity_limit{name="",resource="calls"}`:            4096,
		`holon_capacity_limit{name="",resource="call_bytes"}`:       256 << 20,
		`holon_capacity_limit{name="",resource="node_connections"}`: 1024,
	} {
		require.InDelta(t, want, got[series], 0, series)
	}
	for _, labels := range []string{`name="node",resource="requests"`, `name="module:user",resource="requests"`, `name="user",resource="writes"`} {
		require.Positive(t, got["holon_capacity_limit{"+labels+"}"], labels)
	}
	version := strings.Fields(string(runBinary(t, binary, "version")))[1]
	require.Contains(t, got, fmt.Sprintf(`holon_build_info{program="holon",version=%q}`, version))

	second := issue(48 * time.Hour)
	require.InDelta(t, second.Until.Unix(), n.series()["holon_node_certificate_end_timestamp_seconds"], 0)
}

// TestCapacityInUse checks that a blocked order shows as used capacity in each limit on its path.
func TestCapacityInUse(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	database := newDatabase(t)
	nodes := startGroups(t, binary, []string{"gateway,registry,user", "order"}, "--database", database)
	ada := &apiClient{t: t, url: nodes[0].URL}
	ada.register("ada@example.com")
	// during repeats a request until the node shows the limits in use.
	during := func(request func(), n *process, limits ...string) {
		var client sync.WaitGroup
		defer client.Wait()
		var seen atomic.Bool
		defer seen.Store(true)
		client.Go(func() {
			for !seen.Load() {
				request()
			}
		})
		for began := time.Now(); len(limits) > 0; <-time.After(10 * time.Millisecond) {
			require.Less(t, time.Since(began), time.Minute, "not in use: %v", limits)
			got := n.series()
			limits = slices.DeleteFunc(limits, func(labels string) bool { return got["holon_capacity_used{"+labels+"}"] > 0 })
		}
	}
	during(func() { _, _ = ada.send("POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`) },
		nodes[0], `name="",resource="password_hashes"`)

	lock, err := openDatabase(t, database).BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = lock.ExecContext(t.Context(), `LOCK TABLE "order".orders`)
	require.NoError(t, err)
	during(func() { _, _ = ada.send("POST", "/orders", oneBookOrder) }, nodes[1], `name="",resource="node_connections"`, `name="",resource="calls"`,
		`name="",resource="call_bytes"`, `name="order",resource="writes"`, `name="",resource="database_connections"`)
	require.NoError(t, lock.Rollback())
}
