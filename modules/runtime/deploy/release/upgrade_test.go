package release_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/storage/steps"
	"holon/transport/runtime/encoding/shape"
)

// declaredBy05 returns the declarations of a program without the fields that release 0.5 of holon lacks.
func declaredBy05(t *testing.T, all ...modules.Module) json.RawMessage {
	t.Helper()
	d := kernel.Declare(kernel.OpenAll(all...))
	data, err := json.Marshal(release.Declarations{Modules: d.Modules, Topics: d.Topics, Conversions: d.Conversions})
	require.NoError(t, err)
	return data
}

// recordAs05 replaces the record by that of release 0.5 of holon, for releases that all have the version 1.
func recordAs05(s *site, moves string, releases ...modules.Module) {
	s.t.Helper()
	var ids []string
	var declared json.RawMessage
	for _, m := range releases {
		declared = declaredBy05(s.t, m)
		ids = append(ids, shape.Digest([]string{shape.Digest(declared), "1"}))
	}
	history, err := json.Marshal(map[string]any{"module": "bill", "releases": ids, "last": ids[len(ids)-1], "moves": json.RawMessage(moves)})
	require.NoError(s.t, err)
	_, err = s.db.ExecContext(s.t.Context(), `UPDATE holon_release SET digest = '', history = $1, declared = $2`, string(history), string(declared))
	require.NoError(s.t, err)
}

// TestUpgradeWithOldKeys has a Key whose change release 0.5 has not noticed.
func TestUpgradeWithOldKeys(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		first, second := newBilling(byNumber, byNumber), billingBy(withPrefix)
		require.Empty(t, s.deploy("1", first.Module))
		first.start(t.Context(), s, invoice{"1001"})
		s.awaitRuns(1, steps.Waiting)
		recordAs05(s, `null`, second)
		require.Empty(t, s.check("2", first.Module))
		require.Equal(t, "unsafe bill.collect:key (1 open run)", s.check("2", second))
		require.Equal(t, "bill.collect:key", s.deploy("2", billingBy(byTenant)), "that is no upgrade alone")
		var warnings strings.Builder
		s.warnings = &warnings
		require.Empty(t, s.deploy("2", second))
		s.stop()
		require.Contains(t, warnings.String(), "bill.collect:key")
		require.Empty(t, s.deploy("3", second))
	})
}

func TestGoingBackOverAMoveOfRelease05(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		first, second := handling(modules.On(sent, closureOf(postpone))), handling(modules.Job(sent, closureOf(postpone)))
		require.Empty(t, s.deploy("1", second))
		s.publish(t.Context(), sent.Fact(invoice{"1001"}))
		recordAs05(s, `[{"topic": "bill.sent", "names": ["bill.events", "bill.jobs"], "current": "bill.jobs"}]`, first, second)
		require.Empty(t, s.deploy("1", second))
		require.Empty(t, s.deploy("1", first))
		s.awaitRows(1, `deliveries WHERE subscriber = 'bill.events' AND parked = 0`)
	})
}
