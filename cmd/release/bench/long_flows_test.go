package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/storage/steps"
	"holon/transport/contract"
)

// BenchmarkLongFlows compares the cost of a run of 500 steps with that of 50, on holon and on DBOS. Each step returns 250 random bytes, and on
// holon takes its number as an argument. With "sleeps", every second step is a short sleep, after which holon replays the run.
//
// Runs go one after another on a new database, until they have taken 2,000 steps. The CPU time is that of this process and PostgreSQL.
func BenchmarkLongFlows(b *testing.B) {
	pg := startPostgres(b)
	for _, name := range []string{"steps", "sleeps"} {
		b.Run(name, func(b *testing.B) {
			addFigures := func(to figures, prefix string, start func(testing.TB, *database, *longFlow) runFunc) {
				for _, length := range []int{50, 500} {
					flow := &longFlow{length: length, sleeps: name == "sleeps"}
					perRun := withOwnCleanups(b, func(t testing.TB) figures {
						d := pg.newDatabase(t)
						return flow.measure(t, d, start(t, d, flow))
					})
					for unit, value := range perRun {
						to[fmt.Sprint(prefix, unit, "/", length)] = value
					}
				}
				to[prefix+"cpu-growth"] = to[prefix+"cpu-ms/500"] / to[prefix+"cpu-ms/50"]
				to[prefix+"wal-growth"] = to[prefix+"wal-KB/500"] / to[prefix+"wal-KB/50"]
			}
			reportMedians(b, 5, func() figures {
				f := make(figures)
				addFigures(f, "", startLongHolonFlow)
				if !holonOnly {
					addFigures(f, "dbos-", startLongDBOSFlow)
				}
				return f
			}, "cpu-growth", "wal-growth", "dbos-cpu-growth", "dbos-wal-growth")
		})
	}
}

// longFlowSleep is long enough for a run to be saved as waiting.
const longFlowSleep = 10 * time.Millisecond

// runFunc starts a run, and waits until it is done.
type runFunc func(flowInput) error

type longFlow struct {
	length int
	sleeps bool
	calls  atomic.Int64
}

func (f *longFlow) isSleep(position int) bool { return f.sleeps && position%2 == 1 }

func (f *longFlow) step(context.Context) (result string, err error) {
	f.calls.Add(1)
	for len(result) < 250 {
		result += rand.Text()
	}
	return result[:250], nil
}

// measure returns the cost of one run.
func (f *longFlow) measure(t testing.TB, d *database, run runFunc) figures {
	execute(t, d.DB, "CHECKPOINT") // before the warm-up, which then writes the images of whole pages
	require.NoError(t, run(flowInput{0}))
	callsPerRun := f.calls.Load()
	usage := func() figures {
		cpu := processCPU(t, os.Getpid()) + processTreeCPU(t, d.server.pid)
		return figures{"cpu-ms": cpu / 1000, "wal-KB": queryNumber(t, d.DB, `SELECT (pg_current_wal_insert_lsn() - '0/0') / 1000`)}
	}
	runs := 2000 / f.length
	before := usage()
	for id := 1; id <= runs; id++ {
		require.NoError(t, run(flowInput{id}))
	}
	perRun := usage()
	for unit := range perRun {
		perRun[unit] = (perRun[unit] - before[unit]) / float64(runs)
	}
	require.Equal(t, callsPerRun*int64(runs+1), f.calls.Load(), "calls of steps")
	return perRun
}

func startLongHolonFlow(t testing.TB, d *database, f *longFlow) runFunc {
	flow := steps.Flow[flowInput]{Name: "work.import", Key: flowInput.key}
	step := func(ctx context.Context, _ contract.Once, _ int) (string, error) { return f.step(ctx) }
	n := startFlowNode(t, t.TempDir(), d.address, modules.Flow(flow, func(r *steps.Run, _ flowInput) error {
		for i := range f.length {
			if f.isSleep(i) {
				r.Sleep(longFlowSleep)
			} else if _, err := steps.Call(r, fmt.Sprint("item ", i), step, i); err != nil {
				return err
			}
		}
		return nil
	}))
	return func(in flowInput) error {
		if err := n.startRuns(t.Context(), flow, in.ID, in.ID+1); err != nil {
			return err
		}
		return flow.Wait(t.Context(), n.store, in.key(), nil)
	}
}

func startLongDBOSFlow(t testing.TB, d *database, f *longFlow) runFunc {
	engine := newDBOS(t, d)
	workflow := func(ctx dbos.Context, _ flowInput) (isDone bool, err error) {
		for i := 0; i < f.length && err == nil; i++ {
			if f.isSleep(i) {
				_, err = dbos.Sleep(ctx, longFlowSleep)
			} else {
				_, err = dbos.RunAsStep(ctx, f.step, dbos.WithStepName(fmt.Sprint("item ", i)))
			}
		}
		return err == nil, err
	}
	dbos.RegisterWorkflow(engine, workflow)
	require.NoError(t, dbos.Launch(engine))
	return func(in flowInput) error {
		handle, err := dbos.RunWorkflow(engine, workflow, in, dbos.WithWorkflowID(in.key()))
		if err == nil {
			_, err = handle.GetResult()
		}
		return err
	}
}
