package links

import (
	"errors"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/user"
	"holon/transport/capacity"
)

// The outcomes that holon_user_mails_total counts.
const (
	outcomeSent    = "sent"
	outcomeFailed  = "failed"
	outcomeGivenUp = "given_up"
	outcomeLimited = "limited"
)

type mailMetrics struct {
	mails *prometheus.CounterVec
	// waiting and givenUp count the mails in the queue that wait to be sent, and the mails that have failed for good. They hold the
	// values that this node read last.
	waiting, givenUp atomic.Int64
}

func newMetrics(r prometheus.Registerer) (*mailMetrics, error) {
	m := &mailMetrics{mails: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_user_mails_total", Help: "Mails that were sent, failed and will be retried, were given up, or were refused by a limit.",
	}, []string{"kind", "outcome"})}
	return m, errors.Join(
		r.Register(m.mails),
		r.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "holon_user_mails_given_up", Help: "Mails that were given up in the last seven days.",
		}, func() float64 { return float64(m.givenUp.Load()) })),
		r.Register(capacity.Of("mail_queue", "", func() (int, int) { return int(m.waiting.Load()), maxQueueLength })),
	)
}

func (m *mailMetrics) countMail(kind user.MailKind, outcome string) {
	m.mails.WithLabelValues(string(kind), outcome).Inc()
}
