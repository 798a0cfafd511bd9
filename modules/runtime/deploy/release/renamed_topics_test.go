package release_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
)

// TestRunAwaitsTopicsOfARenamedModule has a run that is long enough for pages, and that has an event for a later await.
func TestRunAwaitsTopicsOfARenamedModule(t *testing.T) {
	t.Parallel()
	const paymentsPerRelease = 9
	named := func(name string) (b billing[invoice, invoice]) {
		b.collect = steps.Flow[invoice]{Name: name + ".collect", Key: byNumber}
		b.paid = topicOf(name+".paid", byNumber)
		signed := topicOf(name+".signed", byNumber)
		b.Module = moduleOf(name, b.paid, signed).With(modules.Flow(b.collect, func(r *steps.Run, _ invoice) error {
			for range 3 * paymentsPerRelease {
				if _, err := steps.Await(r, b.paid, time.Hour); err != nil {
					return err
				}
			}
			_, err := steps.Await(r, signed, time.Hour)
			return err
		}, modules.Signal(b.paid, byNumber), modules.Signal(signed, byNumber)))
		return b
	}
	onEachEngine(t, func(t *testing.T, s *site) {
		pay := func(b billing[invoice, invoice], want steps.Status) {
			for range paymentsPerRelease {
				s.publish(t.Context(), b.paid.Fact(invoice{"1001"}))
			}
			s.awaitRows(0, `deliveries`)
			state, err := b.collect.State(t.Context(), s.runs, "1001")
			require.NoError(t, err)
			require.Equal(t, want, state.Status, state.Problem)
		}
		first, second := named("bill"), named("till")
		second.Module = second.With(modules.RenamedFrom("bill"))
		require.Empty(t, s.deploy("1", first.Module))
		first.start(t.Context(), s, invoice{"1001"})
		s.publish(t.Context(), topicOf("bill.signed", byNumber).Fact(invoice{"1001"}))
		pay(first, steps.Waiting)
		require.Empty(t, s.check("2", second.Module))
		require.Empty(t, s.deploy("2", second.Module))
		pay(second, steps.Waiting)
		require.Empty(t, s.deploy("1", first.Module))
		require.Empty(t, s.deploy("1", first.Module))
		pay(first, steps.Done)
	})
}

func TestRunAwaitsATopicOfAnotherRenamedModule(t *testing.T) {
	t.Parallel()
	collect := steps.Flow[invoice]{Name: "bill.collect", Key: byNumber}
	program := func(publisher string, parts ...any) []modules.Module {
		paid := topicOf(publisher+".paid", byNumber)
		await := func(r *steps.Run, _ invoice) (invoice, error) { return steps.Await(r, paid, time.Hour) }
		return []modules.Module{moduleOf("bill").With(modules.Flow(collect, await, modules.Signal(paid, byNumber))), moduleOf(publisher, paid).With(parts...)}
	}
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Empty(t, s.deploy("1", program("bank")...))
		billing[invoice, invoice]{collect: collect}.start(t.Context(), s, invoice{"1001"})
		s.awaitRuns(1, steps.Waiting)
		require.Empty(t, s.deploy("2", program("till", modules.RenamedFrom("bank"))...))
		require.Empty(t, s.check("3", program("cash", modules.RenamedFrom("till"))...))
	})
}

// TestLostRunKeepsItsKeysAfterARename has an event that starts its run again, as after a restore.
func TestLostRunKeepsItsKeysAfterARename(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		keyOfStep := func(version, module string, parts ...any) (key string) {
			collect := steps.Flow[invoice]{Name: module + ".collect", Key: byNumber}
			pay := func(_ context.Context, once contract.Once, _ invoice) (string, error) { return once.Key, nil }
			run := func(r *steps.Run, i invoice) (string, error) { return steps.Call(r, "pay", pay, i, steps.Final()) }
			require.Empty(t, s.deploy(version, moduleOf(module).With(modules.Flow(collect, run)).With(parts...)))
			_, err := s.db.ExecContext(t.Context(), `DELETE FROM holon_flow_runs`)
			require.NoError(t, err)
			billing[invoice, invoice]{collect: collect}.start(callctx.WithCause(t.Context(), "an event"), s, invoice{"1001"})
			require.NoError(t, collect.Wait(t.Context(), s.runs, "1001", &key))
			return key
		}
		first := keyOfStep("1", "bill")
		require.Equal(t, first, keyOfStep("2", "till", modules.RenamedFrom("bill")))
		require.Equal(t, first, keyOfStep("3", "till"))
	})
}
