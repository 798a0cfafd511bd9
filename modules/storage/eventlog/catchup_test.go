package eventlog_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestSubscriberOfALaterRelease gets what was announced by releases that did not know it, in its order with what is open.
func TestSubscriberOfALaterRelease(t *testing.T) {
	onBoth(t, func(t *testing.T, m module) {
		ctx := t.Context()
		topics, since := []string{created}, map[string]time.Time{created: time.Now().Add(-time.Minute)}
		lacks := func() bool {
			lacks, err := m.Lacks(ctx, counter, topics)
			require.NoError(t, err)
			return lacks
		}
		require.False(t, lacks())
		first, second := order(created, 1), order(created, 1)
		m.announce(t, ctx, first, mailer)
		m.announce(t, ctx, second, counter)
		require.True(t, lacks())
		n, err := m.CatchUp(ctx, counter, since)
		require.NoError(t, err)
		require.Equal(t, 1, n)
		require.False(t, lacks())
		var got []string
		for _, d := range m.open(t, ctx) {
			if d.Subscriber == counter {
				got = append(got, d.EventID)
			}
		}
		require.Equal(t, []string{first.ID, second.ID}, got)
	})
}

// TestEventThatIsLateForALaterSubscriber was given its id before others, and committed after the log had been looked through.
func TestEventThatIsLateForALaterSubscriber(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	p := onServer(t, "order")
	p.Dir = t.TempDir()
	m := moduleWith(t, p)
	ctx := t.Context()
	require.NoError(t, m.db.Open(ctx))
	t.Cleanup(func() { require.NoError(t, m.db.Close(context.WithoutCancel(ctx))) })
	lacks := func() bool {
		lacks, err := m.Lacks(ctx, counter, []string{created})
		require.NoError(t, err)
		return lacks
	}
	require.NoError(t, m.write(ctx, func(within context.Context) error {
		err := m.Append(within, order(created, 1), []string{mailer}, ignore)
		m.announce(t, ctx, order(created, 2), counter)
		require.False(t, lacks())
		return err
	}))
	require.True(t, lacks())
}
