package bench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/cmd"
	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
)

// BenchmarkFlows compares modules.Flow with DBOS, each in this process and on a new database of one server. A flow has three steps that
// only return a number. On holon each step also records its argument.
//
// After a warm-up, 64 goroutines start 2,000 runs, each in its own transaction. The time runs from the first start until the database
// records all runs as done. Both systems work on 64 runs at once. DBOS runs them directly, without a queue, and has its default of 20
// connections. holon has its default too, which is at most 16.
func BenchmarkFlows(b *testing.B) {
	pg, count := startPostgres(b), intFromEnv(b, "HOLON_BENCH_RUNS", 2000)
	measure := func(start func(testing.TB, *database, stepCounts) flowEngine) figures {
		return withOwnCleanups(b, func(t testing.TB) figures {
			d, calls := pg.newDatabase(t), make(stepCounts, warmUpRuns+count)
			f := start(t, d, calls).measure(t, d, count)
			calls.requireEachOnce(t)
			return f
		})
	}
	reportMedians(b, 5, func() figures {
		f := measure(startHolonFlows)
		if !holonOnly {
			f.addComparison("dbos", "flow", measure(startDBOSFlows))
		}
		return f
	}, "flows/s", "dbos-flows/s", "x-dbos", "x-dbos-by-cpu", "dbos-other-cores")
}

const warmUpRuns = 200

var stepNames = [...]string{"reserve", "charge", "ship"}

type flowInput struct {
	ID int `json:"id"`
}

func (in flowInput) key() string { return strconv.Itoa(in.ID) }

// stepCounts counts the calls of each step of each run.
type stepCounts [][len(stepNames)]atomic.Int32

func (c stepCounts) requireEachOnce(t testing.TB) {
	for id := range c {
		for i, name := range stepNames {
			require.EqualValues(t, 1, c[id][i].Load(), "calls of the step %s of run %d", name, id)
		}
	}
}

// flowEngine is a running holon node or DBOS context.
type flowEngine struct {
	start func(flowInput) error
	// doneSQL counts the finished runs.
	doneSQL string
	calls   stepCounts
}

func (e flowEngine) measure(t testing.TB, d *database, count int) figures {
	e.finishRuns(t, d, 0, warmUpRuns)
	execute(t, d.DB, "CHECKPOINT") // so that no checkpoint falls due during the measurement
	d.server.resetStatements(t)
	node, server, machine, began := processCPU(t, os.Getpid()), processTreeCPU(t, d.server.pid), machineCPU(t), time.Now()
	e.finishRuns(t, d, warmUpRuns, warmUpRuns+count)
	took, n := time.Since(began), float64(count)
	node, server, machine = processCPU(t, os.Getpid())-node, processTreeCPU(t, d.server.pid)-server, machineCPU(t)-machine
	if os.Getenv("HOLON_BENCH_PROFILE") != "" {
		fmt.Fprint(os.Stderr, "\n", d.server.slowestStatements(t, n))
	}
	return figures{"flows/s": n / took.Seconds(), "node-cpu-µs/flow": node / n, "server-cpu-µs/flow": server / n,
		"statements/flow": d.server.countStatements(t, "%") / n, "other-cores": max(0, machine-node-server) / float64(took.Microseconds())}
}

// finishRuns starts the runs from first up to but not including end, and waits until they are done.
func (e flowEngine) finishRuns(t testing.TB, d *database, first, end int) {
	var starters sync.WaitGroup
	errs := make([]error, defaultWorkers)
	for i := range errs {
		starters.Go(func() {
			for id := first + i; id < end && errs[i] == nil; id += len(errs) {
				errs[i] = e.start(flowInput{id})
			}
		})
	}
	starters.Wait()
	require.NoError(t, errors.Join(errs...))
	await(t, "the runs", 5*time.Minute, func() bool {
		for first < end && e.calls[first][len(stepNames)-1].Load() > 0 { // so that the query does not load the server before the end
			first++
		}
		return first == end && int(queryNumber(t, d.DB, e.doneSQL)) == end
	})
}

func startHolonFlows(t testing.TB, d *database, calls stepCounts) flowEngine {
	flow := steps.Flow[flowInput]{Name: "work.buy", Key: flowInput.key}
	n := startFlowNode(t, t.TempDir(), d.address, modules.Flow(flow, func(r *steps.Run, in flowInput) error {
		for i, name := range stepNames {
			step := func(_ context.Context, _ contract.Once, id int) (int32, error) { return calls[id][i].Add(1), nil }
			if _, err := steps.Call(r, name, step, in.ID); err != nil {
				return err
			}
		}
		return nil
	}))
	return flowEngine{calls: calls, doneSQL: `SELECT count(*) FROM work.holon_flow_runs WHERE status = 'done'`,
		start: func(in flowInput) error { return n.startRuns(t.Context(), flow, in.ID, in.ID+1) }}
}

// newDBOS returns a context that is not launched yet.
func newDBOS(t testing.TB, d *database) dbos.Context {
	t.Setenv("DBOS__CLOUD", "") // without this variable, a key or an enterprise feature, DBOS contacts only its database
	engine, err := dbos.NewContext(t.Context(), dbos.Config{AppName: "bench", ApplicationVersion: "1", DatabaseURL: d.address,
		Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, dbos.Shutdown(engine, time.Minute)) })
	return engine
}

func startDBOSFlows(t testing.TB, d *database, calls stepCounts) flowEngine {
	engine := newDBOS(t, d)
	buy := func(ctx dbos.Context, in flowInput) (bool, error) {
		for i, name := range stepNames {
			step := func(context.Context) (int32, error) { return calls[in.ID][i].Add(1), nil }
			if _, err := dbos.RunAsStep(ctx, step, dbos.WithStepName(name)); err != nil {
				return false, err
			}
		}
		return true, nil
	}
	dbos.RegisterWorkflow(engine, buy)
	require.NoError(t, dbos.Launch(engine))
	return flowEngine{calls: calls, doneSQL: `SELECT count(*) FROM dbos.workflow_status WHERE status = 'SUCCESS'`,
		start: func(in flowInput) error {
			handle, err := dbos.RunWorkflow(engine, buy, in, dbos.WithWorkflowID(in.key()))
			if err == nil {
				_, err = handle.GetResult() // waits on a channel, and so limits the open runs to one for each goroutine
			}
			return err
		}}
}

// flowNode is a node in this process, with the module "work".
type flowNode struct {
	db     *sql.DB
	store  *steps.Store
	outbox *events.Outbox
	stop   func() error
}

// startFlowNode uses SQLite if address is empty.
func startFlowNode(t testing.TB, dir, address string, flow modules.Option, topics ...contract.AnyTopic) *flowNode {
	n := new(flowNode)
	work := modules.New(contract.Contract{Module: "work", Major: 1, Topics: topics}, modules.Database(nil), flow,
		fx.Populate(&n.db, &n.store, &n.outbox))
	node, err := cmd.Program{Name: "flows", Modules: []modules.Module{work}}.Start(context.WithoutCancel(t.Context()), cmd.StartOptions{
		Log: slog.New(slog.DiscardHandler), Settings: map[string]string{"name": "bench", "database": address, "data.dir": dir,
			"admin.addr": "127.0.0.1:0", "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0"},
	})
	require.NoError(t, err)
	stop := sync.OnceValue(node.Stop)
	t.Cleanup(func() { require.NoError(t, stop()) })
	n.stop = stop
	return n
}

// startRuns starts the runs from first up to but not including end, in one transaction.
func (n *flowNode) startRuns(ctx context.Context, flow steps.Flow[flowInput], first, end int) error {
	return storage.Transact(ctx, n.db, func(ctx context.Context) (err error) {
		for id := first; id < end && err == nil; id++ {
			_, err = flow.Start(ctx, n.store, flowInput{id})
		}
		return err
	})
}
