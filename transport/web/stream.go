package web

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"time"

	"holon/transport/runtime/http/httpapi"
)

// AddStream adds a route whose response is a stream of the given media type. Within the route's Timeout, fn returns the function that
// writes the stream, or a status.Error. That function has no deadline, and does not count towards the limits on concurrent requests.
func AddStream[In any](a *API, r Route, mediaType string, fn func(context.Context, *In) (func(*Stream), error)) {
	route := r.withInput(reflect.TypeFor[In]())
	route.StreamType = mediaType
	httpapi.AddStream(a, route, func(ctx context.Context, in *In) (http.HandlerFunc, error) {
		write, err := fn(ctx, in)
		return func(w http.ResponseWriter, r *http.Request) { write(OpenStream(w, r, mediaType)) }, err
	})
}

// Stream is a response that need not end. It ends when the client disconnects or loses its access, or when the server ends it.
type Stream struct {
	w        http.ResponseWriter
	control  *http.ResponseController
	ctx      context.Context
	draining <-chan struct{}
}

// OpenStream begins a streaming response in an ordinary http.Handler. The stream ends with the request, or when the server stops.
func OpenStream(w http.ResponseWriter, r *http.Request, mediaType string) *Stream {
	h := w.Header()
	h.Set("Content-Type", mediaType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx would otherwise buffer the stream
	return &Stream{w: w, control: http.NewResponseController(w), ctx: r.Context(), draining: httpapi.DrainContext(r.Context()).Done()}
}

// Context returns the context of the stream's request.
func (s *Stream) Context() context.Context { return s.ctx }

// streamWriteTimeout is how long one write to a stream may take. A slower client is disconnected, and is expected to reconnect.
const streamWriteTimeout = 10 * time.Second

// ErrStreamOver means that a stream has ended.
var ErrStreamOver = errors.New("the stream has ended")

// Write sends p to the client at once, without buffering.
func (s *Stream) Write(p []byte) (int, error) {
	select {
	case <-s.ctx.Done(): // checked here too, because a busy writer may never call Wait
		return 0, ErrStreamOver
	default:
	}
	_ = s.control.SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // fails if the writer has no deadlines, as in tests
	n, err := s.w.Write(p)
	if err == nil {
		err = s.control.Flush()
	}
	return n, err
}

// Wait returns nil when it receives from wakeup or when timeout has passed, and ErrStreamOver when the stream must end.
func (s *Stream) Wait(wakeup <-chan struct{}, timeout time.Duration) error {
	select {
	case <-s.ctx.Done():
		return ErrStreamOver
	case <-s.draining:
		return ErrStreamOver
	case <-wakeup:
	case <-time.After(timeout):
	}
	return nil
}
