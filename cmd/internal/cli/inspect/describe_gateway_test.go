package inspect

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/gatewayfx"
)

func TestCertificateTroubles(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 12, 21, 8, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	require.Equal(t, []string{
		"certificate in soon.pem: it ends at 2026-12-23T08:00:00Z (replace it)",
		"certificate of new.example: there is none yet, and the request for a new one failed: no way; the next attempt is at 2026-12-21T08:02:00Z (holon routes reload tries at once)",
		"certificate of old.example: it has ended at 2026-12-20T08:00:00Z, and the request for a new one failed: no way; the next attempt is at 2026-12-21T08:02:00Z (holon routes reload tries at once)",
	}, certificateTroubles([]gatewayfx.Certificate{
		{Hosts: []string{"a.example"}, File: "good.pem", Until: now.Add(30 * day)},
		{Hosts: []string{"b.example"}, File: "soon.pem", Until: now.Add(2 * day)},
		{Hosts: []string{"well.example"}, Until: now.Add(2 * day)},
		{Hosts: []string{"ordered.example"}},
		{Hosts: []string{"new.example"}, Fault: "no way", NextOrder: now.Add(2 * time.Minute)},
		{Hosts: []string{"old.example"}, Until: now.Add(-day), Fault: "no way", NextOrder: now.Add(2 * time.Minute)},
	}, now))
}
