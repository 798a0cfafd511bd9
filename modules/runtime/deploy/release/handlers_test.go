package release_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
)

func archive(context.Context, invoice) error { return nil }

var sent = topicOf("bill.sent", byNumber)

func handling(parts ...any) modules.Module { return moduleOf("bill", sent).With(parts...) }

// closureOf returns closures that all have the same name.
//
//go:noinline
func closureOf(handle func(context.Context, invoice) error) any {
	return func(ctx context.Context, i invoice) error { return handle(ctx, i) }
}

func TestSameFunctionIsASuccessor(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Empty(t, s.deploy("1", handling(modules.On(sent, postpone))))
		s.publish(t.Context(), sent.Fact(invoice{"1001"}))
		require.Equal(t, "bill.sent:bill.events", s.deploy("2", handling(modules.Job(sent, archive))))
		require.Empty(t, s.deploy("2", handling(modules.Job(sent, postpone), modules.OnParked(sent, archive))))
		s.awaitRows(1, `deliveries WHERE subscriber = 'bill.jobs'`)

		underTheOldName := handling(modules.On(sent, archive))
		require.Equal(t, "bill.sent:bill.jobs", s.deploy("1", underTheOldName))
		s.accept = []string{"bill.sent:bill.jobs"}
		require.Empty(t, s.deploy("3", underTheOldName))
		s.awaitRows(1, `deliveries WHERE subscriber = 'bill.jobs' AND parked = 1`)
	})
}

func TestClosureNeedsTakeHandler(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		first := handling(modules.On(sent, closureOf(postpone)))
		second := handling(modules.Job(sent, closureOf(postpone)))
		require.Empty(t, s.deploy("1", first))
		s.publish(t.Context(), sent.Fact(invoice{"1001"}))
		require.Equal(t, "bill.sent:bill.events", s.deploy("2", second))
		require.Empty(t, s.deploy("2", second.With(modules.TakeHandler("bill.events", sent))))
		s.awaitRows(1, `deliveries WHERE subscriber = 'bill.jobs'`)
		require.Equal(t, "bill.sent:bill.jobs", s.deploy("3", handling(modules.On(sent, closureOf(archive)))))

		require.Empty(t, s.deploy("3", second))
		require.Empty(t, s.deploy("1", first))
		s.awaitRows(1, `deliveries WHERE subscriber = 'bill.events'`)
		require.Empty(t, s.deploy("3", second), "the record knows the move")
		s.awaitRows(1, `deliveries WHERE subscriber = 'bill.jobs' AND parked = 0`)
	})
}

func TestIdleHandlerIsReplaced(t *testing.T) {
	t.Parallel()
	first := []modules.Module{handling(modules.On(sent, postpone)), moduleOf("file")}
	second := []modules.Module{handling(), moduleOf("file").With(modules.On(sent, archive))}
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Empty(t, s.deploy("1", first...))
		other := s.replica()
		if s.server != nil {
			require.Equal(t, "bill.sent:bill.events", other.deploy("2", second...))
		}
		other.dir = s.dir
		other.placed = []string{"file"}
		require.Equal(t, "refused bill.sent:bill.events", other.check("2", second...), "module bill still runs on its node")
		s.stop()
		require.Equal(t, "unsafe bill.sent:bill.events", s.check("2", second...))
		require.Empty(t, s.deploy("2", second...))
	})
}

func TestFormerSubscriberDoesNotCatchUp(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		first := handling(modules.On(sent, closureOf(archive)))
		for version, m := range []modules.Module{first, handling(modules.Job(sent, archive), modules.TakeHandler("bill.events", sent)), first} {
			require.Empty(t, s.deploy(strconv.Itoa(version), m))
			s.publish(t.Context(), sent.Fact(invoice{"1001"}))
			s.awaitRows(0, `deliveries`)
		}
		s.awaitRows(3, `inbox`)
	})
}

func TestReplacedHandlerRepeatsNothing(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		var effects atomic.Int64
		count := func(context.Context, invoice) error {
			effects.Add(1)
			return nil
		}
		releases := [][]modules.Module{
			{handling(modules.On(sent, count)), moduleOf("file")},
			{handling(modules.Job(sent, count)), moduleOf("file")},
			{handling(), moduleOf("file").With(modules.On(sent, count))},
			{handling(), moduleOf("file").With(modules.Job(sent, count), modules.TakeHandler("file.events", sent))},
		}
		for i, version := range []int{0, 1, 2, 3, 0, 1, 3} {
			require.Empty(t, s.deploy(strconv.Itoa(version), releases[version]...))
			s.publish(t.Context(), sent.Fact(invoice{"1001"}))
			s.awaitRows(0, `deliveries`)
			require.EqualValues(t, i+1, effects.Load())
			if i == 0 {
				recordAs05(s, `null`, releases[0][0])
			}
		}
	})
}

func TestReplacedHandlerKeepsItsWaitingEvents(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		first := handling(modules.On(sent, archive))
		require.Empty(t, s.deploy("1", first))
		require.Empty(t, s.deploy("2", handling(modules.Job(sent, postpone))))
		s.publish(t.Context(), sent.Fact(invoice{"1001"}))
		require.Empty(t, s.deploy("1", first))
		s.publish(t.Context(), sent.Fact(invoice{"1001"}))
		s.awaitRows(0, `deliveries WHERE subscriber = 'bill.events'`)
		s.awaitRows(1, `deliveries WHERE subscriber = 'bill.jobs' AND parked = 0`)
		var handled int
		require.NoError(t, s.db.QueryRowContext(t.Context(), `SELECT count(*) FROM inbox`).Scan(&handled))
		require.Equal(t, 1, handled)
	})
}
