package systemtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
)

// groupings are all ways to put the names into groups (set partitions).
func groupings(names []string) [][][]string {
	if len(names) == 0 {
		return [][][]string{nil}
	}
	var out [][][]string
	first := names[0]
	for _, rest := range groupings(names[1:]) {
		out = append(out, append([][]string{{first}}, rest...))
		for i := range rest {
			with := slices.Clone(rest)
			with[i] = append([]string{first}, with[i]...)
			out = append(out, with)
		}
	}
	return out
}

func placementName(groups [][]string) string {
	var parts []string
	for _, g := range groups {
		parts = append(parts, strings.Join(g, "+"))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// maxConcurrentPlacements is how many placements run at a time. They mostly wait, for gossip and for events.
const maxConcurrentPlacements = 5

// monolithName returns the name of the placement with one node.
func monolithName(results map[string]scenarioResult) string {
	for name := range results {
		if !strings.Contains(name, " ") {
			return name
		}
	}
	return ""
}

// requireSameResults requires that every placement has the result of the one with a single node.
func requireSameResults(t *testing.T, results map[string]scenarioResult) {
	t.Helper()
	want := results[monolithName(results)]
	require.NotEmpty(t, want.responses)
	for name, s := range results {
		require.Equal(t, want.events, s.events, "events of %s", name)
		require.Len(t, s.responses, len(want.responses), name)
		for i := range want.responses {
			require.Equal(t, want.responses[i], s.responses[i], "%s, answer %d", name, i)
		}
	}
}

// scenarioResult has the responses and event counts of runScenario, without the values that differ between runs.
type scenarioResult struct {
	responses []string
	events    map[string]int
}

// countEvents counts the events in the logs of all nodes, by topic and state of a delivery. Nodes that share a log list the same events,
// so each module's are counted on one node only.
func countEvents(t *testing.T, nodes []*nodetest.Node) map[string]int {
	t.Helper()
	counts, countedOn := make(map[string]int), make(map[string]*nodetest.Node)
	for _, n := range nodes {
		var page admin.EventPage
		n.GetAdminJSON(fmt.Sprintf("/events?limit=%d", admin.MaxRows), &page)
		require.Empty(t, page.Next)
		for _, row := range page.Items {
			module, _, _ := strings.Cut(row.Topic, ".")
			if countedOn[module] = cmp.Or(countedOn[module], n); countedOn[module] == n {
				counts[row.Topic+" "+row.Subscriber+" "+string(row.State)]++
			}
		}
	}
	return counts
}

// runScenario starts a node for each group of modules. It registers, signs in, orders, cancels, pages, deletes, and produces the
// documented errors. Then it stops all nodes at once.
func runScenario(t *testing.T, groups [][]string, args ...string) scenarioResult {
	t.Helper()
	var lists []string
	for _, g := range groups {
		lists = append(lists, strings.Join(g, ","))
	}
	dir := t.TempDir()
	nodes := nodetest.Program{Path: binary}.StartCluster(t, dir, lists, args...)
	base := nodes[slices.IndexFunc(groups, func(g []string) bool { return slices.Contains(g, "gateway") })].URL
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4}}
	t.Cleanup(client.CloseIdleConnections)
	c := newAPIChecker(t, parseOperations(t, getBody(t, client, base+"/openapi.json")))
	c.handler = forwardingHandler{base, client}
	m := &responseMask{ids: make(map[string]string)}
	var s scenarioResult
	c.onResponse = func(r apiRequest, w *httptest.ResponseRecorder) {
		if r.method != "GET" && w.Code < 300 {
			for _, n := range nodes {
				n.AwaitEventsDelivered()
			}
		}
		s.responses = append(s.responses, fmt.Sprintf("%s %s %d %s", r.method, m.text(r.path), w.Code, m.body(w.Body.Bytes())))
	}
	p := c.checkModuleResponses(func(email string) { runCLI(t, exit.OK, dir, "user", "promote", email, "--node", "n1") })
	c.checkIdempotency(p)
	c.checkPagination(p)
	c.checkBadRequests(p)
	c.checkMailLinks(dir)
	c.requireCodesSeenExcept(408, 429, 500, 503, 504, 507, 499)
	s.events = countEvents(t, nodes)
	for _, n := range nodes {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range nodes {
		require.Equal(t, exit.OK, n.Wait(), "%s", n)
	}
	return s
}

func getBody(t *testing.T, client *http.Client, url string) []byte {
	t.Helper()
	resp, err := client.Get(url)
	require.NoError(t, err)
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return raw
}

// checkIdempotency repeats an order under one idempotency key.
func (c *apiChecker) checkIdempotency(p testAccounts) {
	c.t.Helper()
	ask := func(code int, key, body string) map[string]any {
		w := c.expect(code, apiRequest{method: "POST", path: "/orders", token: p.ada, body: strings.NewReader(body), headers: []string{"Idempotency-Key", key}})
		return c.decodeBody(w.Body)
	}
	first := ask(201, "one", oneBookOrder)
	require.Equal(c.t, first, ask(201, "one", oneBookOrder))
	ask(422, "one", strings.Replace(oneBookOrder, `"quantity":1`, `"quantity":2`, 1))
	w := c.expect(200, apiRequest{method: "POST", path: "/orders/" + first["id"].(string) + "/cancel", token: p.ada})
	require.Equal(c.t, "cancelled", c.decodeBody(w.Body)["status"])
}

// checkPagination reads lists page by page.
func (c *apiChecker) checkPagination(p testAccounts) {
	c.t.Helper()
	for range 5 {
		c.expect(201, apiRequest{method: "POST", path: "/orders", token: p.bob, body: strings.NewReader(oneBookOrder)})
	}
	for _, walk := range []struct{ path, token string }{{"/orders", p.bob}, {"/users", p.admin}, {"/orders?user_id=" + p.adaID, p.admin}} {
		sep := "?"
		if strings.Contains(walk.path, "?") {
			sep = "&"
		}
		for cursor := ""; ; {
			w := c.expect(200, apiRequest{method: "GET", path: walk.path + sep + "limit=2" + cursor, token: walk.token})
			next, _ := c.decodeBody(w.Body)["next_cursor"].(string)
			if next == "" {
				break
			}
			cursor = "&cursor=" + next
		}
	}
	c.expect(200, apiRequest{method: "GET", path: "/users/" + p.bobID, token: p.bob})
}

// responseMask replaces the values that differ between runs: ids, times, tokens and names of nodes. Ids are numbered in order of
// appearance.
type responseMask struct{ ids map[string]string }

var (
	uuidPattern      = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)
	cursorPattern    = regexp.MustCompile(`cursor=[^&]+`)
	timestampPattern = regexp.MustCompile(`^\d{4}-\d\d-\d\dT[0-9:.]+Z$`)
)

func (m *responseMask) text(s string) string {
	return cursorPattern.ReplaceAllString(uuidPattern.ReplaceAllStringFunc(s, func(id string) string {
		if m.ids[id] == "" {
			m.ids[id] = fmt.Sprintf("id%d", len(m.ids)+1)
		}
		return m.ids[id]
	}), "cursor=…")
}

func (m *responseMask) body(raw []byte) string {
	var v any
	if json.Unmarshal(raw, &v) != nil {
		return string(raw)
	}
	out, err := json.Marshal(m.value(v))
	if err != nil {
		panic(err) // impossible: it was JSON
	}
	return string(out)
}

func (m *responseMask) value(v any) any {
	switch v := v.(type) {
	case string:
		if timestampPattern.MatchString(v) {
			return "time"
		}
		if _, id, ok := strings.Cut(v, "~"); ok && uuidPattern.MatchString(id) {
			return "instance"
		}
		return m.text(v)
	case []any:
		for i := range v {
			v[i] = m.value(v[i])
		}
	case map[string]any:
		for name := range v {
			if slices.Contains(maskedFields, name) && v[name] != "" {
				v[name] = "…"
			}
		}
		names := make([]string, 0, len(v))
		for name := range v {
			names = append(names, name)
		}
		slices.Sort(names) // so that ids get the same numbers in every run
		for _, name := range names {
			v[name] = m.value(v[name])
		}
		switch all := v["instances"].(type) { // a module may run on several nodes
		case []any:
			v["instances"] = slices.CompactFunc(all, reflect.DeepEqual)
		case float64:
			if all > 0 && all == v["healthy"] {
				v["instances"], v["healthy"] = 1, 1
			}
		}
	}
	return v
}

// maskedFields are the fields of a response that differ between runs or placements. In /health, modules are those of a single node.
var maskedFields = []string{"access_token", "refresh_token", "client", "next_cursor", "trace_id", "kid", "x", "node", "modules", "address", "nodes"}
