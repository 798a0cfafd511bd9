package systemtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/jobprogram"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// jobSystem is jobprogram.OneModule, on one node with SQLite or on two replicas with PostgreSQL, and its provider.
type jobSystem struct {
	t       *testing.T
	program nodetest.Program
	dir     string
	args    []string
	nodes   []*process

	mu sync.Mutex
	// calls has KEY/ATTEMPT for each run of a job, and parked/KEY for each run of OnParked.
	calls []string
}

// startJobSystem starts the nodes. respond is the provider. It gets the part of the event key before the first hyphen.
func startJobSystem(t *testing.T, replicas int, respond func(ctx context.Context, kind string) string) *jobSystem {
	s := newJobSystem(t, respond)
	if replicas > 1 {
		s.args = []string{"--database", newDatabase(t)}
	}
	for range replicas {
		s.addNode()
	}
	return s
}

// newJobSystem starts the provider, and no node.
func newJobSystem(t *testing.T, respond func(ctx context.Context, kind string) string) *jobSystem {
	s := &jobSystem{t: t, dir: t.TempDir()}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.calls = append(s.calls, r.URL.Path[1:])
		s.mu.Unlock()
		fmt.Fprint(w, respond(r.Context(), strings.FieldsFunc(r.URL.Path, func(r rune) bool { return r == '/' || r == '-' })[0]))
	}))
	t.Cleanup(provider.Close)
	s.program = nodetest.Program{Path: "holon-with-jobs", Env: []string{jobprogram.ProviderVariable + "=" + provider.URL, "HOLON_DELIVERY_RETRY=10ms,10ms"}}
	return s
}

func (s *jobSystem) nodeArgs(i int) []string {
	return append([]string{"--name", fmt.Sprint("n", i)}, s.args...)
}

func (s *jobSystem) addNode() {
	s.nodes = append(s.nodes, startProgram(s.t, s.program, s.dir, s.nodeArgs(len(s.nodes))...))
	if len(s.nodes) == 1 && s.args != nil {
		s.args = append(s.args, "--join", s.nodes[0].GossipAddr())
	}
}

func (s *jobSystem) publish(topic, kind string, count int) {
	var keys strings.Builder
	for i := range count {
		fmt.Fprintf(&keys, "%s-%d ", kind, i)
	}
	request, _ := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.nodes[0].URL+"/tasks/"+topic, strings.NewReader(keys.String()))
	response, err := http.DefaultClient.Do(request)
	require.NoError(s.t, err)
	require.NoError(s.t, response.Body.Close())
	require.Equal(s.t, http.StatusOK, response.StatusCode)
}

func (s *jobSystem) callsOf(prefix string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.calls), func(call string) bool { return !strings.HasPrefix(call, prefix) })
}

func (s *jobSystem) awaitCalls(prefix string, count int) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return len(s.callsOf(prefix)) >= count }, 25*time.Second, 10*time.Millisecond, prefix)
}

// events runs a subcommand of holon events on the last node.
func (s *jobSystem) events(args ...string) string {
	s.t.Helper()
	return runCLI(s.t, 0, s.dir, slices.Concat([]string{"events"}, args, []string{"--node", fmt.Sprint("n", len(s.nodes)-1)})...)
}

// awaitRows waits until holon events ls shows a number of rows.
func (s *jobSystem) awaitRows(count int, filter ...string) []admin.NodeEvent {
	s.t.Helper()
	for began := time.Now(); ; <-time.After(50 * time.Millisecond) {
		var list admin.EventList
		require.NoError(s.t, json.Unmarshal([]byte(s.events(append([]string{"ls", "-o", "json", "--limit", "1000"}, filter...)...)), &list))
		if len(list.Items) == count || time.Since(began) > time.Minute {
			require.Len(s.t, list.Items, count, filter)
			return list.Items
		}
	}
}

func onSQLiteAndTwoReplicas(t *testing.T, test func(t *testing.T, replicas int)) {
	t.Parallel()
	for name, replicas := range map[string]int{"SQLite": 1, "PostgreSQL": 2} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, replicas) })
	}
}

// respondByKind lets each job end as its key says. Jobs of the kind "hang" wait for the end of their context.
func respondByKind(ctx context.Context, kind string) string {
	if kind == "hang" {
		<-ctx.Done()
	}
	return kind
}

func TestCodeAndOperatorsSteerJobs(t *testing.T) {
	testenv.Slow(t)
	onSQLiteAndTwoReplicas(t, func(t *testing.T, replicas int) {
		s := startJobSystem(t, replicas, respondByKind)
		for _, kind := range []string{"permanent", "canceled", "snooze"} {
			s.publish("mail", kind, 1)
		}
		s.publish("mail", "hang", 4)
		s.awaitRows(2, "--state", "parked")
		require.Equal(t, []string{"permanent-0/1"}, s.callsOf("permanent"))
		require.Equal(t, []string{"canceled-0/1", "canceled-0/2", "canceled-0/3"}, s.callsOf("canceled"))
		require.WithinDuration(t, time.Now().Add(time.Hour), s.awaitRows(1, "--state", "retrying")[0].Due, time.Minute)

		for _, row := range s.awaitRows(4, "--state", "running") {
			require.Equal(t, model.Running, s.awaitRows(1, "--key", row.Key)[0].State)
			require.Contains(t, s.events("cancel", row.ID), "1 job is being canceled")
		}
		canceled := s.awaitRows(6, "--state", "parked")[0]
		require.Equal(t, "an operator has canceled the job", canceled.Reason)
		require.Contains(t, s.events("cancel", canceled.ID), "nothing to cancel")
		require.Len(t, s.callsOf("hang"), 4)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(s.callsOf("parked/")))), 6)
		require.Equal(t, []string{"snooze-0/1"}, s.callsOf("snooze"))
	})
}

func TestRetryRefusesAnOvertakenJob(t *testing.T) {
	testenv.Deep(t)
	onSQLiteAndTwoReplicas(t, func(t *testing.T, replicas int) {
		results := make(chan string, 2)
		results <- "permanent"
		results <- "permanent"
		close(results)
		s := startJobSystem(t, replicas, func(context.Context, string) string { return <-results })
		s.publish("bill", "order", 2)
		parked := s.awaitRows(2, "--state", "parked")
		s.publish("mail", "order", 1)
		s.awaitRows(1, "--state", "delivered")
		output := runCLI(t, 1, s.dir, "events", "retry", parked[0].ID, parked[1].ID)
		require.Contains(t, output, "1 delivery is due at once")
		overtaken := s.awaitRows(1, "--state", "parked")[0]
		require.Contains(t, output, "event "+overtaken.ID+` (key "order-0", for `+overtaken.Subscriber+") is overtaken by event ")
		require.Contains(t, output, "--accept "+overtaken.ID)
		require.Contains(t, s.events("show", overtaken.ID), "overtaken; ")
		output = runCLI(t, 1, s.dir, "events", "retry", "--subscriber", overtaken.Subscriber)
		require.Equal(t, 1, strings.Count(output, "is overtaken"), output)
		s.events("retry", overtaken.ID, "--accept", overtaken.ID)
		s.awaitRows(3, "--state", "delivered")
	})
}

func TestOneTopicDoesNotHoldAnother(t *testing.T) {
	testenv.Deep(t)
	onSQLiteAndTwoReplicas(t, func(t *testing.T, replicas int) {
		s := startJobSystem(t, replicas, respondByKind)
		s.publish("mail", "down", 2000)
		s.awaitCalls("down", 1)
		s.publish("bill", "first", 10)
		s.awaitCalls("first", 10)
		require.Less(t, len(s.callsOf("down")), 1000, "the provider that is down only gets probes")

		s.events("drop", "--topic", "work.mail")
		s.publish("mail", "hang", 5000)
		s.awaitCalls("hang", 64*replicas)
		s.publish("bill", "second", 10)
		s.awaitCalls("second", 10)
		require.Len(t, s.callsOf("hang"), 64*replicas)
		for _, n := range s.nodes {
			n.Kill()
		}
	})
}

// The jobs that fail show that a result also reaches a relay which has taken the event over meanwhile.
func TestJoiningReplicasRepeatNoJob(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := startJobSystem(t, 2, func(_ context.Context, kind string) string {
		if kind != "parked" {
			<-time.After(25 * time.Second)
		}
		return kind
	})
	s.publish("mail", "slow", 20)
	s.publish("bill", "permanent", 10)
	s.awaitCalls("", 30)
	s.addNode()
	s.addNode()
	s.awaitRows(20, "--state", "delivered")
	s.awaitRows(10, "--state", "parked")
	require.Len(t, s.callsOf("slow"), 20)
	require.Len(t, s.callsOf("permanent"), 10)
}

// The innocent jobs take longer than the job that kills their process.
func TestJobThatKillsItsProcessIsParked(t *testing.T) {
	testenv.Deep(t)
	onSQLiteAndTwoReplicas(t, func(t *testing.T, replicas int) {
		s := startJobSystem(t, replicas, func(_ context.Context, kind string) string {
			<-time.After(map[string]time.Duration{"crash": 500 * time.Millisecond, "innocent": time.Second}[kind])
			return kind
		})
		s.publish("bill", "innocent", 4)
		s.publish("mail", "crash", 1)
		var lastOutput string
		for began := time.Now(); len(s.callsOf("parked/")) == 0; <-time.After(20 * time.Millisecond) {
			require.Less(t, time.Since(began), 2*time.Minute, s.callsOf(""))
			for i, n := range s.nodes {
				if n.CountInOutput("a bug in a goroutine") > 0 {
					n.Wait()
					lastOutput, s.nodes[i] = n.FinalOutput(), &process{s.program.StartWithoutWaiting(t, s.dir, s.nodeArgs(i)...), t}
				}
			}
		}
		s.nodes[replicas-1].AwaitStarted()
		s.awaitRows(4, "--state", "delivered")
		parked := s.awaitRows(1, "--state", "parked")[0]
		require.Equal(t, "crash-0", parked.Key)
		crashes := len(s.callsOf("crash"))
		require.Contains(t, []int{4, 3 + replicas}, crashes, "a replica that has not crashed yet tries the job itself")
		require.Contains(t, parked.Reason, fmt.Sprintf("the process has died %d times in a row during this job", crashes))
		require.Regexp(t, "a job starts again, because its process has died.*"+parked.ID, lastOutput)
	})
}
