package edge

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRunQueueProbe(t *testing.T) {
	t.Parallel()
	told := make(chan int)
	p := newSchedulerBacklogProbe(func(runnable int, _ time.Time) { told <- runnable })
	p.startMeasurement() // has no effect before Start
	require.NoError(t, p.Start())
	for range 3 {
		p.startMeasurement()
		require.GreaterOrEqual(t, <-told, 0)
	}
	p.Stop()
	p.startMeasurement()
	p.Stop()
}

// TestRunQueueProbeCountsWhatWaitsForACore has more goroutines compute than there are cores.
func TestRunQueueProbeCountsWhatWaitsForACore(t *testing.T) {
	told := make(chan int)
	p := newSchedulerBacklogProbe(func(runnable int, _ time.Time) { told <- runnable })
	require.NoError(t, p.Start())
	defer p.Stop()
	var over atomic.Bool
	var computing sync.WaitGroup
	defer computing.Wait()
	defer over.Store(true)
	for range runtime.GOMAXPROCS(0) + 50 {
		computing.Go(func() {
			for !over.Load() {
				runtime.Gosched()
			}
		})
	}
	p.startMeasurement()
	require.GreaterOrEqual(t, <-told, 25, "the count is approximate")
}

func TestNoRunQueueProbe(t *testing.T) {
	t.Parallel()
	var p *schedulerBacklogProbe
	require.NoError(t, p.Start())
	p.Stop()
}
