//go:build linux

package systemtest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

// TestFlowsSurviveDeploysAndKills runs the subscription, the approval and the import of the example office, while it deploys version 2, goes
// back, and deploys again. Nodes are killed at random all the while. Every run must have exactly its effects.
func TestFlowsSurviveDeploysAndKills(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	releases := map[int]string{1: buildOffice(t, 1), 2: buildOffice(t, 2)}
	twoAtATime(t, flowEngines, func(t *testing.T, engine string) {
		c := newOfficeCluster(t, engine, releases)
		c.roll(1)
		c.roll(2)
		c.roll(1)
		held := c.requireOnlyOwnRunsEnd()
		require.Contains(t, string(c.nodes[0].RunCommand("flows", "ls", "--status", "waiting")), "it needs version 2")
		c.roll(2)
		c.awaitRuns(func(steps.State) bool { return true })
		for _, run := range c.runs {
			c.requireExact(run)
		}
		t.Logf("%d runs, of which %d have waited for version 2; %d kills, %d repeated requests", len(c.runs), held, c.kills, c.provider.repeats)
	})
}

var version2Steps = regexp.MustCompile(`(?ms)^\t\tif r\.Version\(\) >= 2 \{.*?^\t\t}\n|^\tif r\.Version\(\) >= 2 \{.*?^\t}\n|, Version: 2`)

// buildOffice builds a program whose months last half a second. Version 1 has neither the steps of version 2 nor any declared version.
func buildOffice(t *testing.T, version int) string {
	folder, err := filepath.Abs("../../docs/examples/office")
	require.NoError(t, err)
	hurry := strings.NewReplacer("24 * time.Hour", "100 * time.Millisecond", "AddDate(0, month, 0)", "Add(time.Duration(month) * 5 * day)")
	changed := t.TempDir()
	replaced := make(map[string]string)
	for _, name := range []string{"module.go", "subscription.go", "approval.go", "import.go"} {
		source, err := os.ReadFile(filepath.Join(folder, name))
		require.NoError(t, err)
		if version == 1 {
			source = version2Steps.ReplaceAll(source, nil)
			require.NotContains(t, string(source), "r.Version")
		}
		replaced[filepath.Join(folder, name)] = filepath.Join(changed, name)
		require.NoError(t, os.WriteFile(filepath.Join(changed, name), []byte(hurry.Replace(string(source))), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(changed, "overlay.json"), overlay, 0o600))
	path, err := goBuild("testdata/officeprogram", fmt.Sprint("office-", version), "-overlay", filepath.Join(changed, "overlay.json"))
	require.NoError(t, err)
	return path
}

// officeProvider answers each idempotency key once. It declines the first charge of the months 3 and 6, takes no mail in month 6, and is
// unavailable for the first request about month 9.
type officeProvider struct {
	mu      sync.Mutex
	codes   map[string]int
	seen    map[string]bool
	repeats int
	// effects has the accepted and the declined requests of each run.
	effects map[string][]string
}

func (p *officeProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code := p.decide(r.FormValue("key"), r.FormValue("request"))
	<-time.After(5 * time.Millisecond) // so that kills fall between an effect and its record
	w.WriteHeader(code)
}

func (p *officeProvider) decide(key, request string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	run, effect, _ := strings.Cut(request, " ")
	isFirst := !p.seen[request]
	p.seen[request] = true
	code := http.StatusOK
	switch {
	case p.codes[key] != 0:
		p.repeats++
		return p.codes[key]
	case effect == "dun 6":
		return http.StatusInternalServerError
	case isFirst && effect == "charge 9":
		return http.StatusServiceUnavailable
	case isFirst && slices.Contains([]string{"charge 3", "charge 6"}, effect):
		code = http.StatusPaymentRequired
		effect = "declined"
	}
	p.codes[key] = code
	p.effects[run] = append(p.effects[run], effect)
	return code
}

func (p *officeProvider) effectsOf(run string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.effects[run])
}

// officeRun is a run with the version of the node that has started it. An approval gets its answer after its reminder.
type officeRun struct {
	flow, key, answer string
	version           int
	isAnswered        bool
}

// officeCluster is one node on SQLite, or two replicas on PostgreSQL.
type officeCluster struct {
	t             *testing.T
	releases      map[int]string
	provider      *officeProvider
	providerURL   string
	dir, database string
	nodes         []*process
	versions      []int
	runs          []*officeRun
	kills         int
}

func newOfficeCluster(t *testing.T, engine string, releases map[int]string) *officeCluster {
	provider := &officeProvider{codes: make(map[string]int), seen: make(map[string]bool), effects: make(map[string][]string)}
	server := httptest.NewServer(provider)
	t.Cleanup(server.Close)
	c := &officeCluster{t: t, releases: releases, provider: provider, providerURL: server.URL, dir: t.TempDir(), versions: []int{1}}
	if engine == "PostgreSQL" {
		c.database = postgrestest.Database(t)
		nodetest.Program{Path: releases[1]}.Run(t, "db", "init", c.database)
		c.versions = []int{1, 1}
	}
	c.nodes = make([]*process, len(c.versions))
	for i := range c.nodes {
		c.start(i)
	}
	return c
}

func (c *officeCluster) start(i int) {
	args := []string{"--name", fmt.Sprint("n", i)}
	if c.database != "" {
		args = []string{"--name", fmt.Sprint("n", i, "-", c.kills, "-", len(c.runs)), "--database", c.database, "--database-connections", "6"}
		if other := c.nodes[1-i]; other != nil {
			args = append(args, "--join", other.GossipAddr())
		}
	}
	program := nodetest.Program{Path: c.releases[c.versions[i]], Env: []string{"OFFICE_PROVIDER=" + c.providerURL}}
	c.nodes[i] = startProgram(c.t, program, c.dir, args...)
}

// roll gives one node after the other a version. In each mix, all nodes start runs, and some are killed.
func (c *officeCluster) roll(version int) {
	for i := range c.nodes {
		c.nodes[i].Stop()
		c.versions[i] = version
		c.start(i)
		for node := range c.nodes {
			c.startRuns(node)
		}
		for range 2 {
			<-time.After(rand.N(1500 * time.Millisecond))
			c.answerReminders()
			victim := rand.N(len(c.nodes))
			c.nodes[victim].Kill()
			c.kills++
			c.start(victim)
		}
		if slices.Equal(c.versions, []int{2, 1}) { // all runs must go on while the old replica stays
			c.awaitRuns(func(steps.State) bool { return true })
		}
	}
}

func (c *officeCluster) post(node int, path string) []byte {
	c.t.Helper()
	return (&apiClient{t: c.t, url: c.nodes[node].URL}).expect(http.StatusOK, "POST", "/office/"+path, "").body
}

// importLines returns 500 lines, of which every hundredth is no number.
func importLines() (lines []string) {
	for i := 1; i <= 500; i++ {
		if i%100 == 0 {
			lines = append(lines, "x")
		} else {
			lines = append(lines, strconv.Itoa(i))
		}
	}
	return lines
}

func (c *officeCluster) startRuns(node int) {
	flows := append(slices.Repeat([]string{"subscribe", "approve"}, 5), "import")
	for _, flow := range flows {
		run := &officeRun{flow: flow, key: fmt.Sprint(flow, "-", len(c.runs)), version: c.versions[node], answer: []string{"yes", "no"}[rand.N(2)]}
		c.runs = append(c.runs, run)
		c.post(node, flow+"/"+run.key+"?lines="+strings.Join(importLines(), ","))
	}
}

func (c *officeCluster) answerReminders() {
	for _, run := range c.runs {
		if !run.isAnswered && slices.Contains(c.provider.effectsOf(run.key), "remind") {
			c.post(rand.N(len(c.nodes)), run.answer+"/"+run.key)
			run.isAnswered = true
		}
	}
}

// awaitRuns waits until the selected runs are done, and returns the others. No run may be parked or undone meanwhile.
func (c *officeCluster) awaitRuns(isSelected func(steps.State) bool) []steps.State {
	c.t.Helper()
	for began := time.Now(); ; <-time.After(time.Second) {
		c.answerReminders()
		var list admin.FlowRunList
		c.nodes[0].GetAdminJSON("/flows?limit=1000", &list)
		open := slices.DeleteFunc(list.Items, func(run steps.State) bool { return run.Status == steps.Done })
		for _, run := range open {
			require.Contains(c.t, []steps.Status{steps.Running, steps.Waiting}, run.Status, "%+v", run)
		}
		i := slices.IndexFunc(open, isSelected)
		if i < 0 {
			return open
		}
		require.Less(c.t, time.Since(began), 3*time.Minute, "%d runs are open, such as %+v", len(open), open[i])
	}
}

// requireOnlyOwnRunsEnd lets version 1 finish all that it can, and returns how many runs it leaves alone.
func (c *officeCluster) requireOnlyOwnRunsEnd() int {
	before := make(map[string][]string)
	for _, run := range c.runs {
		before[run.key] = c.provider.effectsOf(run.key)
	}
	held := c.awaitRuns(func(run steps.State) bool { return run.Problem == "" })
	require.NotEmpty(c.t, held)
	for _, run := range held {
		require.Equal(c.t, before[run.Key], c.provider.effectsOf(run.Key), run.Key)
	}
	return len(held)
}

// requireExact compares a run's effects with those of its flow. A run that version 1 has started takes the new steps from the first point at
// which version 2 has met it.
func (c *officeCluster) requireExact(run *officeRun) {
	got := c.provider.effectsOf(run.key)
	isUpgraded := run.version == 2
	var want []string
	wantInVersion2 := func(effect string) {
		isUpgraded = isUpgraded || slices.Contains(got, effect)
		if isUpgraded {
			want = append(want, effect)
		}
	}
	switch run.flow {
	case "subscribe":
		for month := 1; month <= 12; month++ {
			want = append(want, map[int][]string{3: {"declined", "dun 3"}, 6: {"declined"}}[month]...)
			want = append(want, fmt.Sprint("charge ", month))
			wantInVersion2(fmt.Sprint("receipt ", month))
		}
	case "approve":
		want = []string{"ask", "remind", map[string]string{"yes": "reimburse ada", "no": "refuse max"}[run.answer]}
		wantInVersion2("archive")
	case "import":
		wantInVersion2("scan")
		for _, line := range importLines() {
			if line != "x" {
				want = append(want, "add "+line)
			}
		}
		require.JSONEq(c.t, `["x", "x", "x", "x", "x"]`, string(c.post(0, "skipped/"+run.key)))
	}
	require.Equal(c.t, want, got, run.key)
}
