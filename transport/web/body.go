package web

import (
	"bytes"
	"errors"
	"io"
	"mime"
	"net/http"
	"os"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/status"
)

// take reads the whole body, and with it the Idempotency-Key of a route that has one, before anything looks inside.
func (a *API) take(route Route) func(huma.Context, func(huma.Context)) {
	return func(c huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(c)
		var once contract.Once
		var err error
		if route.Keyed {
			once.Key, err = keyOf(r.Header)
		}
		var body []byte
		if err == nil {
			body, err = a.readBody(r, route.MaxBody)
		}
		meant := body
		if err == nil && route.takesJSON {
			meant, err = plainJSON(body)
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			WriteLateBody(w, r)
			return
		}
		if err != nil {
			a.refuse(c, err)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(meant))
		plainMediaType(r.Header)
		if once.Key != "" {
			once.Fingerprint = fingerprint(r.URL, body)
			c = huma.WithValue(c, onceKey{}, &asked{once: once})
		}
		next(c)
	}
}

// readBody reads a whole body within the limit. Its error is os.ErrDeadlineExceeded for one that does not come.
func (a *API) readBody(r *http.Request, limit int64) ([]byte, error) {
	if r.ContentLength > limit {
		return nil, a.tooLarge(limit) // unread, and a client that waits for 100 Continue does not even send it
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	if over, ok := errors.AsType[*http.MaxBytesError](err); ok { // the limit of a middleware
		return nil, status.New(status.TooLarge, "", "the request body is over %d bytes", over.Limit)
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, err
	case err != nil:
		return nil, status.New(status.Malformed, "", "the request body could not be read")
	case int64(len(body)) > limit:
		return nil, a.tooLarge(limit)
	}
	return body, nil
}

func (a *API) tooLarge(limit int64) error {
	a.metrics.refused.count(maxBody)
	return status.New(status.TooLarge, "", "the request body is over %d bytes", limit)
}

// plainMediaType leaves of the content type what formats are found by: "Application/JSON ; charset=utf-8" is JSON.
func plainMediaType(h http.Header) {
	given := h.Get("Content-Type")
	if given == "" || given == "application/json" {
		return
	}
	if mediaType, _, err := mime.ParseMediaType(given); err == nil {
		h.Set("Content-Type", mediaType)
	}
}

// LateBody reports whether a request has ended because its body stopped, or only trickled. Its context has ended too, and reading
// fails with os.ErrDeadlineExceeded.
func LateBody(r *http.Request) bool {
	c, ok := r.Context().Value(connKey{}).(*conn)
	return ok && c.ended(bodyTimeout)
}

// WriteLateBody answers such a request.
func WriteLateBody(w http.ResponseWriter, r *http.Request) {
	may := "it may rest for " + bodyRest.String() + " and has to come at " + size(paceStep) + " a second"
	if c, ok := r.Context().Value(connKey{}).(*conn); ok && c.streams {
		may = "each piece may take " + streamPiece.String()
	}
	WriteRefusal(w, r, http.StatusRequestTimeout, "request_timeout", "the request body did not arrive in time: "+may)
}
