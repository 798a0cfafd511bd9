package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/internal/httpserver"
	"holon/transport/status"
)

// Stream is a response that need not end. It ends when the client disconnects or loses its access, or when the server ends it.
type Stream struct {
	w       http.ResponseWriter
	control *http.ResponseController
	gone    <-chan struct{}
	leaving <-chan struct{}
}

// OpenStream begins a stream as the response of a plain handler. It ends with the request, or when the server stops.
func OpenStream(w http.ResponseWriter, r *http.Request, mediaType string) *Stream {
	streamHeaders(w.Header(), mediaType)
	return &Stream{w: w, control: http.NewResponseController(w), gone: r.Context().Done(), leaving: leaving(r.Context())}
}

func streamHeaders(h http.Header, mediaType string) {
	h.Set("Content-Type", mediaType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx would keep the pieces until there are many
}

// streamWrite is how long a client may take to read a piece. Who is slower is cut off, and comes back.
const streamWrite = 10 * time.Second

// ErrStreamOver says that a stream has ended.
var ErrStreamOver = errors.New("the stream has ended")

// Write sends p to the client at once, without buffering.
func (s *Stream) Write(p []byte) (int, error) {
	select {
	case <-s.gone: // who has much to write may never wait
		return 0, ErrStreamOver
	default:
	}
	_ = s.control.SetWriteDeadline(time.Now().Add(streamWrite)) // a test's recorder knows no deadlines
	n, err := s.w.Write(p)
	if err == nil {
		err = s.control.Flush()
	}
	return n, err
}

// Wait returns nil when it receives from news or when d has passed, and ErrStreamOver when the stream must end.
func (s *Stream) Wait(news <-chan struct{}, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-s.gone:
		return ErrStreamOver
	case <-s.leaving:
		return ErrStreamOver
	case <-news:
	case <-timer.C:
	}
	return nil
}

// AddStream adds a route whose response is a stream of the given media type. Within the route's Timeout, fn returns the function that
// writes the stream, or a status.Error. That function has no deadline, and does not count towards the limits on concurrent requests.
func AddStream[In any](a *API, r Route, mediaType string, fn func(context.Context, *In) (func(*Stream), error)) {
	r.streams = mediaType
	timeout := cmp.Or(r.Timeout, a.limits.RequestTimeout)
	Add(a, r, func(ctx context.Context, in *In) (*huma.StreamResponse, error) {
		bounded, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		serve, err := fn(bounded, in)
		if err != nil {
			return nil, err
		}
		who := contract.PrincipalOf(ctx)
		return &huma.StreamResponse{Body: func(c huma.Context) {
			req, w := humago.Unwrap(c)
			streamBegins(w)
			live, end := context.WithCancel(req.Context())
			defer end()
			if who.Subject != "" {
				defer Confirm(req.Context(), a.still(who, req.Header.Values("Authorization")), func(error) { end() })()
			}
			s := &Stream{w: w, control: http.NewResponseController(w), gone: live.Done(), leaving: leaving(req.Context())}
			streamHeaders(w.Header(), mediaType)
			if req.Method == http.MethodHead {
				end() // there is nothing to wait for
			}
			serve(s)
		}}, nil
	})
}

// still returns what tells whether a token speaks for whom it did. One of somebody who has lost a role speaks for somebody else.
func (a *API) still(who contract.Principal, header []string) func(context.Context) error {
	return func(ctx context.Context) error {
		now, err := a.dialect.identify(ctx, a.auth, header)
		if err == nil && !slices.Equal(now.Roles, who.Roles) {
			err = status.New(status.PermissionDenied, "", "the caller has lost a role")
		}
		return err
	}
}

// leaving is closed when the request's server wants to be rid of its clients. It is nil outside of a Server.
func leaving(ctx context.Context) <-chan struct{} {
	x := httpserver.Of(ctx)
	if x == nil {
		return nil
	}
	return x.Leaving().Done()
}
