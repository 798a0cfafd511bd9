package systemtest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

// backlogSeconds is how long orders are placed before their events are delivered.
const backlogSeconds = 10

// BenchmarkEventsAcross reports how many events a second are delivered from order to user, in one process and between two. The backlog
// builds up while the node of order drains. Every step is durable: the event in order's database, its effect in user's, and the
// delivery record in order's again.
func BenchmarkEventsAcross(b *testing.B) {
	if _, err := exec.LookPath("wrk"); err != nil {
		b.Skip("wrk is not installed: apt-get install wrk")
	}
	b.Run("one-node", func(b *testing.B) {
		whole := start(b, b.TempDir())
		measureBacklog(b, whole, whole, []*process{whole})
	})
	b.Run("two-nodes", func(b *testing.B) {
		dir := b.TempDir()
		front := start(b, dir, "--name", "front", "-m", "gateway,registry")
		gossip := front.GossipAddr()
		user := launch(b, dir, "--name", "user", "-m", "user", "--join", gossip)
		order := launch(b, dir, "--name", "order", "-m", "order", "--join", gossip)
		user.AwaitStarted()
		order.AwaitStarted()
		measureBacklog(b, front, order, []*process{order, user})
	})
}

// measureBacklog builds a backlog by ordering through front, and measures its delivery.
func measureBacklog(b *testing.B, front, order *process, nodes []*process) {
	ada := &apiClient{t: b, url: front.URL}
	id := ada.register("ada@example.com")
	steer := adminClientWithToken(b, order)
	var reply struct{}
	require.NoError(b, steer.Post(b.Context(), "/drain", admin.DrainRequest{}, &reply))
	script, err := filepath.Abs(filepath.Join("testdata", "wrk", "orders.lua"))
	require.NoError(b, err)
	wrk := exec.CommandContext(b.Context(), "wrk", "-t1", "-c64", fmt.Sprintf("-d%ds", backlogSeconds), "-s", script, front.URL)
	wrk.Env = append(os.Environ(), "TOKEN="+ada.token, "ORDER="+oneBookOrder, "RUN=backlog")
	out, err := wrk.CombinedOutput()
	require.NoError(b, err, "%s", out)
	require.NotRegexp(b, wrkErrors, string(out))

	var events int
	require.Eventually(b, func() bool { // wrk's last requests may still be in progress
		before := events
		events = countOpenEvents(b, steer)
		return events == before
	}, 10*time.Second, 200*time.Millisecond)

	before, began := totalCPUTime(b, nodes), time.Now()
	require.NoError(b, steer.Post(b.Context(), "/undrain", admin.UndrainRequest{}, &reply))
	// Do not poll the backlog: counting it repeatedly takes longer than delivering it.
	require.Eventually(b, func() bool { return ada.orderCount(id) == events }, time.Minute, 10*time.Millisecond)
	took, cpu := time.Since(began), totalCPUTime(b, nodes)-before
	order.AwaitEventsDelivered()
	b.ReportMetric(float64(events)/took.Seconds(), "events/s")
	b.ReportMetric(float64(events), "events")
	b.ReportMetric(float64(cpu.Microseconds())/float64(events), "cpu-µs/event")
	b.ReportMetric(0, "ns/op")
}

// adminClientWithToken returns a client of the node's admin port that may send commands.
func adminClientWithToken(b *testing.B, p *process) admin.Client {
	b.Helper()
	recorded, err := admin.LocalNodeClients(testedProgram, p.Dir)
	require.NoError(b, err)
	for _, n := range recorded {
		if n.Name == p.Name {
			return n
		}
	}
	require.Fail(b, "the node is not recorded")
	return admin.Client{}
}

// orderCount returns the number of orders that the user module has counted for an account.
func (p *apiClient) orderCount(id string) int {
	p.t.Helper()
	var account struct {
		Orders int `json:"order_count"`
	}
	require.NoError(p.t, json.Unmarshal(p.expect(200, "GET", "/users/"+id, "").body, &account))
	return account.Orders
}

// countOpenEvents returns how many events a node has yet to deliver.
func countOpenEvents(b *testing.B, n admin.Client) (open int) {
	b.Helper()
	var backlog admin.BacklogList
	require.NoError(b, n.Get(b.Context(), "/events/backlog", &backlog))
	for _, s := range backlog.Items {
		open += s.Open
	}
	return open
}
