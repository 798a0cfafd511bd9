package proxy

import (
	"context"
	"net/http"
	"time"

	"holon/transport/contract"
)

// errand is what a request has on its way, under its context.
type errand struct {
	who   contract.Principal
	id    string
	trip  *trip
	clock *clock
	// in is the request as it came.
	in     *http.Request
	writer *watched
	// prefix is what the service is told in X-Forwarded-Prefix.
	prefix string
	// leave says how the answer began: the request takes no place any more.
	leave func(httpStatus int)
	// measured ends the request's call of a module's handler. It is nil for other services.
	measured func(remote bool, httpStatus int, response http.Header)
}

type errandKey struct{}

// errandOf is set by ServeHTTP for all that happens to the request.
func errandOf(ctx context.Context) *errand { return ctx.Value(errandKey{}).(*errand) }

// called notes the call of a module's handler in the request's journal. The header is nil if the handler gave no response.
func (e *errand) called(httpStatus int, response http.Header) {
	if e.measured != nil {
		e.measured(e.trip.at != nil || !e.trip.service.here(), httpStatus, response)
	}
}

// began stops the timeout of a stream, whose response only has to begin in time.
func (e *errand) began() {
	if e.trip.streams {
		e.clock.stop()
	}
}

// IdleTimeout implements http1.Options.
func (e *errand) IdleTimeout() time.Duration { return e.trip.service.carrier.rest() }

// Repeatable implements http1.Options.
func (e *errand) Repeatable() bool { return e.trip.repeatable }
