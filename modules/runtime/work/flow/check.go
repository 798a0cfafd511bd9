package flow

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/tenancy"
)

// A check looks at the module's last recentRuns finished runs, and tries up to recentRunsPerFlow of each flow.
const (
	recentRuns        = 1000
	recentRunsPerFlow = 50
)

// Obstacle is a run that speaks against a release. Its texts are those of a finding, and the runs of one finding have the same Name.
type Obstacle struct {
	Name, Change, Remedy string
	HasEnded             bool
}

// Check tries a release's flows on the stored runs. It calls each function up to the first step that would have an effect.
type Check struct {
	Store *Store
	// DB is a connection to Data, which need not be open. Release is the number that the release would get.
	Data    migrate.Unopened
	DB      sqlconn.DBTX
	Release int
	Report  func(Obstacle)
	// RenamedModules is described at [Store.SetRenamedModules].
	RenamedModules map[string]string
}

// Run reports the open runs that the release could not continue. With replicas, it also reports finished runs to which it would add steps.
func (c Check) Run(ctx context.Context) error {
	if found, err := c.Data.HasTable(ctx, c.DB, "holon_flow_runs"); !found {
		return err
	}
	err := c.forEachRun(ctx, isActive, func(*job, *record) bool { return true }, c.tryOpenRun)
	if err != nil || !c.Store.p.DB.Shared() {
		return err
	}
	tried := make(map[string][]stamp)
	isFromLastRelease := func(j *job, r *record) bool {
		earlier := tried[r.flow]
		tried[r.flow] = append(earlier, r.Latest)
		isRecent := len(earlier) < recentRunsPerFlow && r.Latest == tried[r.flow][0]
		return isRecent && r.Latest.Version == j.code.Version && !j.code.isBefore(r.Latest)
	}
	return c.forEachRun(ctx, fmt.Sprint(`status = 'done' ORDER BY since DESC LIMIT `, recentRuns), isFromLastRelease, c.tryFinishedRun)
}

// forEachRun calls try for each wanted run of a declared flow that meets an SQL condition.
func (c Check) forEachRun(ctx context.Context, condition string, isWanted func(*job, *record) bool, try func(context.Context, *job, *record)) error {
	isWantedAndDeclared := func(r *record) bool {
		j := c.dryJobFor(r)
		return j != nil && isWanted(j, r)
	}
	reader := Reader{Data: c.Data, DB: c.DB, Now: c.Store.p.Now}
	return reader.forEachLoaded(ctx, isWantedAndDeclared, func(r *record) { try(ctx, c.dryJobFor(r), r) }, condition)
}

// dryJobFor returns nil if the release lacks the run's flow.
func (c Check) dryJobFor(r *record) *job {
	f := c.Store.flowOf(r)
	if f == nil {
		return nil
	}
	return &job{store: c.Store, flow: f, code: stamp{f.Version, c.Release}, isDry: true, renamedModules: c.RenamedModules}
}

func (c Check) tryOpenRun(ctx context.Context, j *job, r *record) {
	j.prepare(r)
	h := j.executeUntilHalt(ctx, r)
	problem := cmp.Or(h.mismatch, r.problem) // the advice for a mismatch fits only after a deploy
	switch {
	case h.isHeld:
		c.Report(Obstacle{Name: j.flow.Name + ":waits", Change: fmt.Sprintf("this code would leave runs such as %s waiting: %s", tenancy.Quote(r.key), problem),
			Remedy: "Those runs lose nothing, and go on when a release that fits them runs again. " +
				"If this code is meant to finish them, raise the flow's Version."})
	case r.status == Parked:
		c.Report(Obstacle{Name: j.flow.Name + ":steps", Change: fmt.Sprintf("this code would park runs such as %s: %s", tenancy.Quote(r.key), problem),
			Remedy: "Raise the flow's Version, and keep the earlier steps where Run.Version is lower. " +
				"Give a type whose fields have changed a ConvertFrom method."})
	}
}

// tryFinishedRun finds a step that was added at the end. No open run shows such a step to the release before, which would leave it out.
func (c Check) tryFinishedRun(ctx context.Context, j *job, r *record) {
	j.renameTopics(r)
	recorded := len(r.Steps)
	r.Deadline = time.Time{}
	r.frontier = &point{time.UnixMicro(r.since).UTC(), j.code.Version}
	j.executeUntilHalt(ctx, r)
	if len(r.Steps) > recorded {
		c.Report(Obstacle{Name: j.flow.Name + ":version", Remedy: "Raise the flow's Version.", HasEnded: true,
			Change: fmt.Sprintf("this code adds %q to runs such as %s, but an older replica would finish new runs without it", r.Steps[recorded], tenancy.Quote(r.key))})
	}
}
