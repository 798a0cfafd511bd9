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
	l, d := &line{outbox: &Outbox{marks: m}}, &queuedDelivery{postponedAt: time.Now()}
	for port := range 3 {
		l.noteDelay(d, fmt.Errorf("port %d", port))
	}
	d.reasonSavedAt = d.reasonSavedAt.Add(-tellEvery)
	l.noteDelay(d, fmt.Errorf("port %d", 3))
	require.Len(t, m.pending, 2)
	require.Equal(t, []string{"port 0", "port 3"}, []string{m.pending[0].Reason, m.pending[1].Reason})
}
