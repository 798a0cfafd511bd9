//go:build linux

package systemtest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// The engines on which a change is deployed.
const (
	grantsOnSQLite   = "sqlite"
	grantsOnPostgres = "postgres"
)

// grantsChange is a release of the example product, with what must happen when it follows the first release. The zero value is the first
// release.
type grantsChange struct {
	name string
	// onlyOn is an engine, if the change makes no sense on the other.
	onlyOn string
	// isQuick is true if make deep runs the change. make prove runs all.
	isQuick bool
	// endsRunsFirst is true if the first release finishes its runs and events. The draft's timer, reply and early signal remain.
	endsRunsFirst bool

	// edits change the source, and cost a build. variant selects declarations in testdata/grants, and needs none.
	edits   []sourceEdit
	variant string
	// migrations are added to those of the first release. squashesBudget merges that module's two applied files into the first.
	migrations     migrationFiles
	squashesBudget bool
	// applicationModule, inlet and outlet are new names for the settings.
	applicationModule, inlet, outlet string

	// unsafe has the names for which check must fail, separated by spaces. It must fail for no others.
	unsafe string
	// isRefused is true if the node must exit with 65. If migrationError is set, it may instead fail with that text: a node's only
	// migration needs no trial, because it rolls back.
	isRefused      bool
	migrationError string
	// addedToPledges is what the migrations add to the sum of the pledges of both tenants.
	addedToPledges int
	// removesSchedule is true if the release has no successor of the schedule.
	removesSchedule bool
}

// TestChangesOfTheExampleProduct deploys each change to docs/examples/grants while every kind of stored work waits. check must name
// exactly what is unsafe. Then the new release, or the first one after a refusal, must finish all work with each effect once.
//
// The test is not parallel to others, because its builds would make their nodes miss deadlines.
func TestChangesOfTheExampleProduct(t *testing.T) {
	testenv.Deep(t)
	admin := postgrestest.Start(t).Database(t) // a server of its own, because db init makes roles
	firstBinary := buildGrantsRelease(t, nil)
	for _, c := range slices.Concat(grantsFieldChanges, grantsNameChanges, grantsKeyChanges, grantsHandlerChanges, grantsTableChanges) {
		if !c.isQuick && !testenv.Proving() {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			takeCore(t)
			nextBinary := firstBinary
			if c.edits != nil {
				nextBinary = buildGrantsRelease(t, c.edits)
			}
			for _, engine := range c.engines() {
				t.Run(engine, func(t *testing.T) {
					g := newGrantsSite(t, engine)
					first := g.prepareRelease("1.0.0", firstBinary, grantsChange{})
					g.install(first, admin)
					g.deploy(first, g.prepareRelease("2.0.0", nextBinary, c))
				})
			}
		})
	}
}

func (c grantsChange) engines() []string {
	if c.onlyOn != "" {
		return []string{c.onlyOn}
	}
	return []string{grantsOnSQLite, grantsOnPostgres}
}

func (g *grantsSite) deploy(first, next grantsRelease) {
	g.leaveWork()
	scheduled := g.nextReport()
	if next.endsRunsFirst {
		g.finishRunsAndEvents()
	}

	g.check(next)
	g.node.Stop()
	hasStarted := g.start(next)
	if next.isRefused {
		require.False(g.t, hasStarted, "the new release has started, but must be refused")
		g.requireRefusal(next)
		require.True(g.t, g.start(first), "the first release does not start after the refusal")
	} else {
		require.True(g.t, hasStarted, "the new release does not start")
	}

	if !next.endsRunsFirst {
		g.finishRunsAndEvents()
	}
	g.repeatRequests()
	g.finishDraft()
	g.requireEffects()
	if !next.removesSchedule {
		require.Equal(g.t, scheduled, g.nextReport(), "the schedule's next run")
	}
	g.requireRows()
}
