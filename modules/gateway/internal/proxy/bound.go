package proxy

import (
	"context"
	"errors"
	"net/http"

	"holon/modules/gateway/internal/routes"
	"holon/transport/web"
)

// isStream reports whether the answer to a request may go on for hours.
func isStream(c *routes.Compiled, r *http.Request) bool {
	return (c.Streams || c.Upgrade && r.Header.Get("Upgrade") != "") && !web.Preflight(r)
}

// bound has the answer begin in time, counted from when the request has been sent, and not be silent for longer than that. One that
// streams only has to begin. Whatever lasts ends when its caller may not ask any more.
func (f *forwarder) bound(r *http.Request, e *errand) (context.Context, context.CancelFunc) {
	bounded, cancel := context.WithCancelCause(r.Context())
	e.clock = newClock(f.route.Timeout, cancel)
	left := func() bool { return true }
	if e.trip.streams {
		left = web.OnLeaving(r.Context(), func() { cancel(errLeaving) })
	}
	confirmed := f.authorizer.confirm(r, cancel)
	if body := e.trip.body; body != nil {
		body.clock = e.clock
	}
	return bounded, func() {
		left()
		confirmed()
		e.clock.stop()
		cancel(nil)
	}
}

// confirm has a request ended when its caller may not ask any more, until stop is called.
func (a *authorizer) confirm(r *http.Request, end func(why error)) (stop func()) {
	if a.route.Auth == routes.AuthNone || web.Preflight(r) {
		return func() {}
	}
	authorization := r.Header["Authorization"]
	return web.Confirm(r.Context(), func(ctx context.Context) error {
		_, err := a.authorize(ctx, authorization)
		return err
	}, func(err error) { end(&errDismissed{err}) })
}

// errLeaving says that the gateway is about to stop: what has no end in sight ends then, and clients come back to another.
var errLeaving = errors.New("the gateway is stopping")

// errDismissed says that the caller might ask when the request began, and may not any more.
type errDismissed struct{ error }

// dismissed returns why a request was ended whose caller may not ask any more, nil for others.
func dismissed(ctx context.Context) error {
	if d, ok := errors.AsType[*errDismissed](context.Cause(ctx)); ok {
		return d.error
	}
	return nil
}
