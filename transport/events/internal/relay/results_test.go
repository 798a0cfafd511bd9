package relay

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events/internal/model"
)

func TestAChangingReasonIsRarelySaved(t *testing.T) {
	t.Parallel()
	m := &resultWriter{}
	r, d := &resultRecorder{queue: newQueue(), results: m}, &queuedDelivery{postponedAt: time.Now()}
	for port := range 3 {
		r.savePostponeReason(d, fmt.Errorf("port %d", port), false)
	}
	d.reasonSavedAt = d.reasonSavedAt.Add(-model.LogInterval)
	r.savePostponeReason(d, fmt.Errorf("port %d", 3), false)
	require.Len(t, m.pending, 2)
	require.Equal(t, []string{"port 0", "port 3"}, []string{m.pending[0].Reason, m.pending[1].Reason})
}
