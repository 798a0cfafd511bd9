package wake_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/wake"
)

func TestSignal(t *testing.T) {
	t.Parallel()
	var s wake.Signal
	s.Send() // no goroutine waits yet
	one, other := s.Next(), s.Next()
	select {
	case <-one:
		require.Fail(t, "woken before a Send")
	default:
	}
	s.Send()
	<-one
	<-other
	select {
	case <-s.Next():
		require.Fail(t, "woken by an earlier Send")
	default:
	}
}

func TestNotifyMergesNotifications(t *testing.T) {
	t.Parallel()
	ch := make(chan struct{}, 1)
	wake.Notify(ch)
	wake.Notify(ch)
	require.Len(t, ch, 1)
}
