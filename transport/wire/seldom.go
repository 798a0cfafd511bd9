package wire

import (
	"log/slog"
	"time"
)

const (
	// logEvery is how often the same trouble with the same peer is worth a line.
	logEvery = time.Minute
	// maxTroubles bounds what is remembered of them; more peers than that in a minute are an attack, and the counter
	// tells of it.
	maxTroubles = 1024
)

type trouble struct{ peer, reason string }

// trouble counts why a peer or its connection was refused, and logs it now and then.
func (m *Metrics) trouble(log *slog.Logger, peer string, err error) {
	reason := reasonOf(err)
	if reason == "" {
		return
	}
	if _, ok := m.seldom.Allow(trouble{peer, reason}); ok {
		attrs := []any{"peer", peer, "reason", reason, "err", err}
		if reason == reasonUnproved {
			attrs = append(attrs, "audit", "refusal")
		}
		log.Warn("connection between nodes refused or ended", attrs...)
	}
	m.refuse(reason)
}
