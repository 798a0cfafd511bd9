package events

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAReasonThatChangesIsSeldomWritten(t *testing.T) {
	t.Parallel()
	m := &marks{}
	l, it := &line{outbox: &Outbox{marks: m}}, &item{off: time.Now()}
	for port := range 3 {
		l.noteDelay(it, fmt.Errorf("port %d", port))
	}
	it.delayNoted = it.delayNoted.Add(-tellEvery)
	l.noteDelay(it, fmt.Errorf("port %d", 3))
	require.Len(t, m.pending, 2)
	require.Equal(t, []string{"port 0", "port 3"}, []string{m.pending[0].Reason, m.pending[1].Reason})
}
