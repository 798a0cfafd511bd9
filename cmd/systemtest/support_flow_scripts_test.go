//go:build linux

package systemtest

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/flowprogram"
	"holon/modules/storage/steps"
)

// manySteps is a script that is too long for a run's row, and manyUndos lists the undos of its steps.
var manySteps, manyUndos = func() (script, undos string) {
	for i := range 18 {
		script += fmt.Sprint("item", i, " ")
		undos = fmt.Sprint("undo-item", i, " ", undos)
	}
	return script, undos
}()

var buildCurrentFlowProgram = sync.OnceValues(func() (string, error) { return goBuild("testdata/flowprogram/current", "flowprogram") })

// currentFlowProgram returns the binary of testdata/flowprogram.
func currentFlowProgram(t *testing.T) string {
	t.Helper()
	path, err := buildCurrentFlowProgram()
	require.NoError(t, err)
	return path
}

// flowProgramWithoutPages returns the binary of testdata/flowprogram with the last release that keeps each run in one row.
func flowProgramWithoutPages(t *testing.T) string {
	t.Helper()
	return buildTestProgram(t, "0.5", "flowprogram", "Program(%q).Main()")
}

// stepProvider is the server that the steps and undos of testdata/flowprogram call. It refuses the calls "refused" and "optional". Until a
// run is unblocked, its call "hang" hangs, "down" meets an outage, and "fail" and "undo-sticky" fail.
type stepProvider struct {
	mu    sync.Mutex
	calls map[string][]providerCall
	// unblocked has a channel for each run, which unblock closes.
	unblocked sync.Map
}

type providerCall struct {
	name, idempotencyKey string
	isBlocked            bool
}

var blockedCalls = []string{"hang", "down", "fail", "undo-sticky"}

func (p *stepProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := r.FormValue("run")
	call := providerCall{name: r.FormValue("call"), idempotencyKey: r.FormValue("once")}
	select {
	case <-p.channelOf(key):
	default:
		call.isBlocked = slices.Contains(blockedCalls, call.name)
	}
	p.record(key, call)
	switch {
	case call.name == "refused", call.name == "optional":
		w.WriteHeader(http.StatusConflict)
	case !call.isBlocked:
	case call.name == "down":
		w.WriteHeader(http.StatusServiceUnavailable)
	case call.name == "hang":
		select {
		case <-p.channelOf(key):
			call.isBlocked = false
			p.record(key, call)
		case <-r.Context().Done():
		}
	default:
		w.WriteHeader(http.StatusInternalServerError)
	}
}

func (p *stepProvider) channelOf(key string) chan struct{} {
	channel, _ := p.unblocked.LoadOrStore(key, make(chan struct{}))
	return channel.(chan struct{})
}

func (p *stepProvider) unblock(key string) { close(p.channelOf(key)) }

func (p *stepProvider) record(key string, call providerCall) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls[key] = append(p.calls[key], call)
}

func (p *stepProvider) callsOf(key string) []providerCall {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.calls[key])
}

// scriptSystem runs testdata/flowprogram.
type scriptSystem struct {
	t        *testing.T
	provider *stepProvider
	program  nodetest.Program
	// database is empty on SQLite.
	dir, database string
	// node has started last, and gets the test's requests.
	node *process
}

// newScriptSystem starts no node.
func newScriptSystem(t *testing.T, engine, binary string) *scriptSystem {
	s := &scriptSystem{t: t, dir: t.TempDir(), provider: &stepProvider{calls: make(map[string][]providerCall)}}
	server := httptest.NewServer(s.provider)
	t.Cleanup(server.Close)
	s.program = nodetest.Program{Path: binary, Env: []string{flowprogram.ProviderVariable + "=" + server.URL}}
	if engine == "PostgreSQL" {
		s.database = directDatabase(t)
		s.program.Run(t, "db", "init", s.database)
	}
	return s
}

func (s *scriptSystem) withDatabase(args ...string) []string {
	if s.database == "" {
		return args
	}
	return append(args, "--database", s.database, "--database-connections", "4")
}

func (s *scriptSystem) startNode(args ...string) *process {
	s.t.Helper()
	s.node = startProgram(s.t, s.program, s.dir, s.withDatabase(args...)...)
	return s.node
}

func (s *scriptSystem) client() *apiClient { return &apiClient{t: s.t, url: s.node.URL} }

// post starts, signals, cancels or resumes a run.
func (s *scriptSystem) post(key, verb, body string) {
	s.t.Helper()
	s.client().expect(http.StatusOK, "POST", "/runs/"+key+"/"+verb, body)
}

// await calls isMet in the test's goroutine until it returns true.
func (s *scriptSystem) await(isMet func() bool, format string, args ...any) {
	s.t.Helper()
	for began := time.Now(); !isMet(); <-time.After(20 * time.Millisecond) {
		require.Lessf(s.t, time.Since(began), time.Minute, format, args...)
	}
}

func (s *scriptSystem) state(key string) (run steps.State) {
	s.t.Helper()
	response := s.client().expect(http.StatusOK, "GET", "/runs/"+key, "")
	require.NoError(s.t, json.Unmarshal(response.body, &run))
	return run
}

func (s *scriptSystem) awaitStatus(key string, want steps.Status) (run steps.State) {
	s.t.Helper()
	s.await(func() bool {
		run = s.state(key)
		return run.Status == want
	}, "the run is not %s: %+v", want, &run)
	return run
}

// awaitCalls waits until a run has made a call at least count times.
func (s *scriptSystem) awaitCalls(key, name string, count int) {
	s.t.Helper()
	s.await(func() bool {
		calls := slices.DeleteFunc(s.provider.callsOf(key), func(c providerCall) bool { return c.name != name })
		return len(calls) >= count
	}, "%s has not called %q %d times", key, name, count)
}

// requireEffects requires that exactly these calls of a run have got through after "open", and that each call has kept its idempotency key.
func (s *scriptSystem) requireEffects(key, want string) {
	s.t.Helper()
	var effects []string
	idempotencyKeys := make(map[string]string)
	for _, call := range s.provider.callsOf(key) {
		if earlier, isRepeat := idempotencyKeys[call.name]; isRepeat {
			require.Equal(s.t, earlier, call.idempotencyKey, "%s: %s", key, call.name)
		}
		idempotencyKeys[call.name] = call.idempotencyKey
		if !call.isBlocked {
			effects = append(effects, call.name)
		}
	}
	require.Equal(s.t, strings.Fields("open "+want), effects, key)
}

// awaitEnd waits until a run has ended with these effects. It must be undone if they include undos.
func (s *scriptSystem) awaitEnd(key, effects string) {
	s.t.Helper()
	want := steps.Done
	if strings.Contains(effects, "undo-") {
		want = steps.Undone
	}
	s.awaitStatus(key, want)
	s.requireEffects(key, effects)
}

// startPagedRun starts a run of manySteps and then the rest, and returns when it waits and has pages.
func (s *scriptSystem) startPagedRun(key, rest string) {
	s.t.Helper()
	s.post(key, "start", manySteps+rest)
	s.awaitStatus(key, steps.Waiting)
	s.await(func() bool {
		if s.countPages(key) > 0 {
			return true
		}
		s.post(key, "resume", "") // a node of 0.6 allows pages only after it has looked for older replicas, so save the run again
		return false
	}, "%s has no pages", key)
	s.awaitStatus(key, steps.Waiting)
}

// finishPagedRun finishes a run for which startPagedRun has got the rest "await".
func (s *scriptSystem) finishPagedRun(key string) {
	s.t.Helper()
	s.post(key, "signal", "last")
	s.awaitEnd(key, manySteps+"last")
}

// queryInt runs a statement in the module's database. In the statement, "work." stands for the module's schema.
func (s *scriptSystem) queryInt(statement string, args ...any) (result int) {
	s.t.Helper()
	driver := "pgx"
	address := s.database
	if s.database == "" {
		driver = "sqlite"
		address = filepath.Join(s.dir, "work.db") + "?_pragma=busy_timeout(60000)"
		statement = strings.ReplaceAll(statement, "work.", "")
	}
	db, err := sql.Open(driver, address)
	require.NoError(s.t, err)
	defer func() { require.NoError(s.t, db.Close()) }()
	require.NoError(s.t, db.QueryRowContext(s.t.Context(), statement, args...).Scan(&result))
	return result
}

func (s *scriptSystem) countPages(key string) int {
	s.t.Helper()
	return s.queryInt(`SELECT count(*) FROM work.holon_flow_runs_pages WHERE key = $1`, key)
}
