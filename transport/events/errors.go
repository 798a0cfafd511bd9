package events

import (
	"cmp"
	"errors"
	"time"

	"holon/transport/runtime/delivery/model"
)

// Refused wraps err for a broker.Sender to report that the receiver has rejected one event. This counts as a failed attempt: the event is
// retried, and becomes a dead letter after the last retry. The result has this effect only as an element of broker.Results.
func Refused(err error) error { return model.NewRefusedError(model.VerdictRejected, err.Error()) }

// Permanent wraps err to report a failure that no retry can fix. If a job or a handler returns it, the event is parked at once. From a
// broker.Sender, it has this effect only as an element of broker.Results.
func Permanent(err error) error {
	return model.NewPermanentError(cmp.Or(err, errNoReason))
}

// ErrPermanent parks an event at once, if the error of its job or handler wraps it. Unlike [Permanent], it leaves the error's status code
// intact, by which a flow judges a step.
var ErrPermanent = model.ErrPermanent

var errNoReason = errors.New("no reason given")

// RetryAfter wraps err, which may be nil, to request a pause that does not count as a failed attempt.
//
// If a job or a handler returns it, only that event waits, and later events with its key. From a broker.Sender, it makes the relay pause,
// for at most an hour. The relay then also lowers its send rate, as for [Throttled] with one event per request.
func RetryAfter(err error, pause time.Duration) error {
	return model.NewRateLimitError(cmp.Or(err, errNoReason).Error(), model.RateLimit{Pause: pause, EventsPerRequest: 1})
}

// Throttled wraps err for a broker.Sender to report that an external receiver has hit its rate limit. The relay then slows down to the
// rate that the receiver allows. eventsPerRequest is the most events that one request carries. This does not count as a failed
// attempt.
func Throttled(err error, eventsPerRequest int) error {
	return model.NewRateLimitError(err.Error(), model.RateLimit{EventsPerRequest: max(eventsPerRequest, 1)})
}
