package release_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holon/modules/runtime/work/flow"
	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

// requireUntouched deploys releases that differ only in their version. The first has no work. The second sets two timers, starts a run and
// delivers a signal, partly with keys that no function returns.
func requireUntouched[T any](t *testing.T, s *site, value T, key func(T) string, setServing func(bool)) {
	t.Helper()
	b := newBilling(key, key)
	due := topicOf("bill.due", key)
	b.Module = withTopic(b.Module, due)
	require.Empty(t, s.deploy("1", b.Module))
	require.Empty(t, s.deploy("2", b.Module))

	setServing(true)
	computed, byHand := due.Fact(value), due.Fact(value)
	byHand.Key = "by hand"
	s.setTimer(t.Context(), computed)
	s.setTimer(t.Context(), byHand)
	b.start(t.Context(), s, value)
	s.awaitRuns(1, steps.Waiting)
	require.NoError(t, b.collect.Cancel(t.Context(), s.runs, computed.Key))
	s.awaitRuns(1, steps.Undone)
	s.write(t.Context(), func(ctx context.Context) error {
		_, err := b.collect.Restart(ctx, s.runs, value)
		return err
	})
	s.write(t.Context(), func(ctx context.Context) error {
		return (*flow.Store)(s.runs).Signal(ctx, b.collect.Name, "by hand", b.paid.Name, value)
	})
	setServing(false)

	require.NotContains(t, s.check("3", b.Module), "refused")
	for _, version := range []string{"3", "4", "2"} {
		require.Empty(t, s.deploy(version, b.Module))
		s.awaitRows(2, `timers WHERE topic = 'bill.due' AND key IN ('by hand', '`+computed.Key+`')`)
	}
}

func TestUnchangedKeyThatJSONCannotRepeat(t *testing.T) {
	t.Parallel()
	type lossy struct {
		Optional string `json:",omitempty"`
		At       time.Time
		Rate     float32
	}
	value := lossy{At: time.Now(), Rate: 0.1}
	onEachEngine(t, func(t *testing.T, s *site) {
		var setting bool
		key := func(v lossy) string { return fmt.Sprint(setting, v.Optional, v.At, v.Rate) }
		requireUntouched(t, s, value, key, func(isServing bool) { setting = isServing })
	})
}

func TestUnchangedKeyOfProtobuf(t *testing.T) {
	t.Parallel()
	testenv.Deep(t)
	onEachEngine(t, func(t *testing.T, s *site) {
		requireUntouched(t, s, wrapperspb.String("1001"), (*wrapperspb.StringValue).GetValue, func(bool) {})
	})
}

func TestUnchangedKeyInANewYear(t *testing.T) {
	t.Parallel()
	inYear := func(year int) func(invoice) string {
		return func(i invoice) string { return strconv.Itoa(year) + i.Number }
	}
	onEachEngine(t, func(t *testing.T, s *site) {
		year := time.Now().Year()
		first := newBilling(inYear(year-1), inYear(year-1))
		require.Empty(t, s.deploy("1", first.Module))
		first.start(t.Context(), s, invoice{"1001"})
		require.Empty(t, s.deploy("1", billingBy(inYear(year))))
	})
}
