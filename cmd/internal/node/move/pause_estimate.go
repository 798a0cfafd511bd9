package move

import (
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"holon/cmd/internal/admin"
)

// These constants estimate how long calls to a module wait while it moves. The wait consists of fsyncs on both nodes, calls between
// the nodes, and the module's stop and start. The fsyncs were counted with strace. moduleRestartMS is the CPU time of a stop and
// start, measured with the example module "order".
const (
	sourceSyncsPerPause, targetSyncsPerPause, callsPerPause = 10, 16, 4
	moduleRestartMS                                         = 40
)

// estimateCallPause estimates how long calls to the module will wait during its move. It stores the estimate in plan.PauseMS, and an
// explanation in plan.PauseBasis.
//
// The estimate leaves out running calls, the last pages, migrations, and a module that is slow to start. On an overloaded machine the pause
// can be several times as long.
//
// It runs on the target node, and fails if its test write to dataDir fails. Such a node could not record the move either.
func estimateCallPause(plan *admin.MovePlan, offer admin.MoveOffer, dataDir string, runsMigrations bool) error {
	switch {
	case plan.Kind == admin.MoveNoFiles:
		plan.PauseBasis = "the module starts on the target before it stops on the source"
		return nil
	case offer.Stopped:
		plan.PauseBasis = "the module is stopped, so no call waits for the move"
		return nil
	}
	syncMS, err := measureFsyncMS(dataDir)
	if err != nil {
		return fmt.Errorf("cannot write to the data dir: %w", err)
	}
	plan.PauseMS = 10 * math.Ceil((moduleRestartMS+sourceSyncsPerPause*offer.SyncMS+targetSyncsPerPause*syncMS+callsPerPause*offer.CallMS)/10)
	plan.PauseBasis = fmt.Sprintf("a sync takes %.1f ms on %s and %.1f ms on %s, and a call between them %.1f ms; running calls and a busy machine add to it",
		offer.SyncMS, offer.From, syncMS, plan.To, offer.CallMS)
	if runsMigrations {
		plan.PauseBasis += ", and so do the migrations"
	}
	return nil
}

// measureFsyncMS returns the median time of three small synced writes in dir, in milliseconds.
func measureFsyncMS(dir string) (float64, error) {
	f, err := os.CreateTemp(dir, ".sync-*")
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }()
	_ = os.Remove(f.Name())
	var times [3]time.Duration
	for i := range times {
		startedAt := time.Now()
		if _, err := f.Write(make([]byte, 4096)); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		times[i] = time.Since(startedAt)
	}
	slices.Sort(times[:])
	return milliseconds(times[1]), nil
}
