package pulse_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/pulse"
)

func TestPulse(t *testing.T) {
	t.Parallel()
	told := make(chan int)
	p := pulse.New(func(runnable int, _ time.Time) { told <- runnable })
	p.Beat() // nobody listens yet
	require.NoError(t, p.Start())
	for range 3 {
		p.Beat()
		require.GreaterOrEqual(t, <-told, 0)
	}
	p.Stop()
	p.Beat()
	p.Stop()
}

// TestPulseCountsWhatWaitsForACore has more goroutines compute than there are cores.
func TestPulseCountsWhatWaitsForACore(t *testing.T) {
	told := make(chan int)
	p := pulse.New(func(runnable int, _ time.Time) { told <- runnable })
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
	p.Beat()
	require.GreaterOrEqual(t, <-told, 25, "the count is approximate")
}

func TestNoPulse(t *testing.T) {
	t.Parallel()
	var p *pulse.Pulse
	require.NoError(t, p.Start())
	p.Stop()
}
