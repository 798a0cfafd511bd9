package scheduler

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/storage/schedule"
	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testNode holds a module's database and an adjustable clock. The database opens and closes as the node starts and stops.
type testNode struct {
	t           *testing.T
	dir         string
	ahead       atomic.Int64 // nanoseconds
	run         func(context.Context) error
	retryDelays []time.Duration
}

func (h *testNode) now() time.Time { return time.Now().Add(time.Duration(h.ahead.Load())) }

// setClock sets the node's clock.
func (h *testNode) setClock(stamp string) {
	h.t.Helper()
	at, err := time.Parse(time.RFC3339, stamp)
	require.NoError(h.t, err)
	h.ahead.Store(int64(time.Until(at)))
}

// advanceTime sleeps for d, and waits until all work that became due has finished.
func advanceTime(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// open runs the schedules until the returned function is called.
func (h *testNode) open(cron string) (b *Scheduler, stop func()) {
	h.t.Helper()
	db, err := moduledb.New(moduledb.Params{Module: "shop", Dir: h.dir, Log: slog.New(slog.DiscardHandler), Migrations: fstest.MapFS{
		"00001_x.sql": {Data: []byte("-- +goose Up\nCREATE TABLE x (id text PRIMARY KEY);\n")},
	}})
	require.NoError(h.t, err)
	b, err = New(db, []schedule.Schedule{{Name: "shop.nightly", Cron: cron, Zone: "Europe/Berlin", Run: h.run}}, slog.New(slog.DiscardHandler), h.now)
	require.NoError(h.t, err)
	b.SetRetryDelays(h.retryDelays)
	require.NoError(h.t, db.Open(h.t.Context()))
	require.NoError(h.t, b.Start(h.t.Context()))
	return b, func() {
		b.Stop()
		require.NoError(h.t, db.Close(context.WithoutCancel(h.t.Context())))
	}
}

// runLog records the times of the runs, in Berlin's time zone.
type runLog struct {
	h    *testNode
	mu   sync.Mutex
	runs []string
}

func (d *runLog) record(context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	berlin, err := time.LoadLocation("Europe/Berlin")
	d.runs = append(d.runs, d.h.now().In(berlin).Truncate(time.Minute).Format(time.RFC3339))
	return err
}

// TestRestartsAcrossClockChanges restarts a node every hour in the nights when the clocks change. The work runs once in each night,
// even if the node is down at the scheduled time.
func TestRestartsAcrossClockChanges(t *testing.T) {
	testenv.Deep(t)
	for name, row := range map[string]struct {
		from string
		want []string
	}{
		"to summer":                 {"2026-03-28T18:00:00+01:00", []string{"2026-03-29T03:30:00+02:00"}},
		"to summer, and it is away": {"2026-03-28T17:35:00+01:00", []string{"2026-03-29T03:35:00+02:00"}},
		"to winter":                 {"2026-10-24T18:00:00+02:00", []string{"2026-10-25T02:30:00+02:00"}},
		"to winter, and it is away": {"2026-10-24T17:35:00+02:00", []string{"2026-10-25T02:35:00+02:00"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				h := &testNode{t: t, dir: dir}
				d := &runLog{h: h}
				h.run = d.record
				h.setClock(row.from)
				for range 16 {
					_, stop := h.open("30 2 * * *")
					advanceTime(50 * time.Minute)
					stop()
					advanceTime(10 * time.Minute)
				}
				require.Equal(t, row.want, d.runs)
			})
		})
	}
}

// Setting the clock back repeats no run, and one run makes up for all times that the clock jumps over. A clock that was far ahead
// delays no run once it is corrected.
func TestClockAdjustments(t *testing.T) {
	testenv.Slow(t)
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := &testNode{t: t, dir: dir}
		d := &runLog{h: h}
		var slow atomic.Bool
		h.run = func(ctx context.Context) error {
			if slow.Load() {
				h.setClock("2026-06-03T01:30:00+02:00") // in the middle of a run
			}
			return d.record(ctx)
		}
		came := func(want ...string) {
			t.Helper()
			d.mu.Lock()
			defer d.mu.Unlock()
			require.Equal(t, want, d.runs)
			d.runs = nil
		}
		h.setClock("2026-06-02T02:20:00+02:00")
		_, stop := h.open("30 2 * * *")
		advanceTime(20 * time.Minute)
		came("2026-06-02T02:30:00+02:00")
		h.setClock("2026-06-02T01:30:00+02:00")
		advanceTime(80 * time.Minute)
		came()

		h.setClock("2026-06-03T02:20:00+02:00")
		slow.Store(true)
		advanceTime(12 * time.Minute)
		came("2026-06-03T01:30:00+02:00")
		slow.Store(false)
		advanceTime(80 * time.Minute)
		came()

		h.setClock("2027-01-10T12:00:00+01:00")
		advanceTime(2 * time.Minute)
		came("2027-01-10T12:01:00+01:00") // the scheduler reads the clock once a minute
		h.setClock("2026-06-04T02:20:00+02:00")
		advanceTime(12 * time.Minute)
		came("2026-06-04T02:30:00+02:00")
		stop()
	})
}

// One run makes up for all times that pass during a run.
func TestTimesDuringRun(t *testing.T) {
	testenv.Slow(t)
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := &testNode{t: t, dir: dir}
		d := &runLog{h: h}
		h.setClock("2026-06-01T11:59:00+02:00")
		h.run = func(ctx context.Context) error {
			if err := d.record(ctx); err != nil || len(d.runs) > 1 {
				return err
			}
			<-time.After(150 * time.Minute)
			return nil
		}
		b, stop := h.open("0 * * * *")
		advanceTime(3 * time.Hour)
		require.True(t, b.Run("shop.nightly"))
		advanceTime(50 * time.Minute)
		require.Equal(t, []string{
			"2026-06-01T12:00:00+02:00", "2026-06-01T14:30:00+02:00", "2026-06-01T14:59:00+02:00", "2026-06-01T15:00:00+02:00",
		}, d.runs, "at its time, for 13 and 14 o'clock, by hand, and at its time")
		stop()
	})
}

// TestRuns checks the recorded state of a failed run, an interrupted run and a requested run.
func TestRuns(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		began := make(chan struct{}, 8)
		finish := make(chan error)
		h := &testNode{t: t, dir: dir, run: func(ctx context.Context) error {
			began <- struct{}{}
			select {
			case err := <-finish:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		}}
		b, stop := h.open("@every 1h")
		state := func() State {
			t.Helper()
			all, err := b.States(t.Context())
			require.NoError(t, err)
			return all[0]
		}
		synctest.Wait()
		require.Equal(t, time.Hour, time.Until(state().Next).Round(time.Second))
		<-began
		require.Zero(t, state().Ended, "it is at work")
		finish <- errors.New("no paper")
		synctest.Wait()
		require.Equal(t, "no paper", state().Fault)
		require.False(t, state().Ended.IsZero())

		require.True(t, b.Run("shop.nightly"))
		require.False(t, b.Run("shop.daily"))
		<-began
		stop() // in the middle
		b, stop = h.open("@every 1h")
		<-began
		finish <- nil
		synctest.Wait()
		require.Empty(t, state().Fault)
		require.Equal(t, time.Hour, time.Until(state().Next).Round(time.Second))
		stop()
	})
}

func TestInvalidSchedules(t *testing.T) {
	t.Parallel()
	run := func(context.Context) error { return nil }
	for want, list := range map[string][]schedule.Schedule{
		"begins with shop.":        {{Name: "nightly", Cron: "@daily", Run: run}},
		"a unique name":            {{Name: "shop.a", Cron: "@daily", Run: run}, {Name: "shop.a", Cron: "@daily", Run: run}},
		"is not a cron expression": {{Name: "shop.a", Cron: "at night", Run: run}},
		"and a Run":                {{Name: "shop.a", Cron: "@daily"}},
	} {
		db, err := moduledb.New(moduledb.Params{Module: "shop", Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Migrations: fstest.MapFS{}})
		require.NoError(t, err)
		_, err = New(db, list, slog.New(slog.DiscardHandler), time.Now)
		require.ErrorContains(t, err, want)
	}
}

// A failure is reported during the next run and after a restart, until a run succeeds.
func TestFailedLastsUntilARunSucceeds(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		results := make(chan error)
		h := &testNode{t: t, dir: dir, run: func(context.Context) error { return <-results }}
		finishRun := func(result error) {
			results <- result
			synctest.Wait()
		}
		s, stop := h.open("@every 1h")
		finishRun(context.DeadlineExceeded)
		require.Len(t, s.Failed(), 1)
		stop()
		require.Empty(t, s.Failed(), "another node may run the schedule now")

		s, stop = h.open("@every 1h")
		defer stop()
		advanceTime(90 * time.Minute)
		require.Equal(t, context.DeadlineExceeded.Error(), s.Failed()[0].Fault)
		finishRun(nil)
		require.Empty(t, s.Failed())
	})
}
