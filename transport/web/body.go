package web

import (
	"bytes"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"os"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/internal/httpserver"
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
		switch {
		case err != nil:
		case route.takesForm:
			var form *multipart.Form
			if form, err = a.readForm(r, route.MaxBody); err != nil {
				break
			}
			defer removeForm(form)
			r.MultipartForm, r.Body = form, http.NoBody // huma takes the form from there
			if once.Key != "" {
				body, err = digestOf(form)
			}
		default:
			body, err = a.takeBytes(r, route, c.Operation())
			if route.takesJSON && route.takesRaw {
				c = huma.WithValue(c, rawBodyKey{}, body)
			}
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			WriteLateBody(w, r)
			return
		}
		if err != nil {
			a.refuse(c, explainEncoding(r, err))
			return
		}
		if once.Key != "" {
			once.Fingerprint = fingerprint(r.URL, body)
			c = huma.WithValue(c, onceKey{}, &asked{once: once})
		}
		next(c)
	}
}

// explainEncoding turns the error of a malformed body into 415 if the body is compressed. The header alone is no reason to refuse a
// request: some clients put a character set there, and a middleware may have decompressed the body.
func explainEncoding(r *http.Request, err error) error {
	if coding := r.Header.Get("Content-Encoding"); coding == "" || coding == "identity" || status.From(err).Code != status.Malformed {
		return err
	}
	p := newProblem(r.Context(), http.StatusUnsupportedMediaType, "this route does not accept the request's Content-Encoding")
	p.Hint = "send the body uncompressed, and without that header"
	p.GetHeaders().Set("Accept-Encoding", "identity")
	return p
}

// rawBodyKey holds the body as it was sent, for an input that has both Body and RawBody. A signature is over those bytes.
type rawBodyKey struct{}

// takeBytes returns the body as it was sent, and leaves in the request what huma is to read.
func (a *API) takeBytes(r *http.Request, route Route, op *huma.Operation) ([]byte, error) {
	body, err := a.readBody(r, route.MaxBody)
	meant := body
	if err == nil && route.takesJSON {
		meant, err = plainJSON(body)
	}
	if err != nil {
		return nil, err
	}
	if route.takesJSON && route.Lenient {
		meant = withoutUnknown(meant, bodySchema(op), a.huma.OpenAPI().Components.Schemas)
	}
	r.Body = io.NopCloser(bytes.NewReader(meant))
	plainMediaType(r.Header)
	return body, nil
}

// readBody reads a whole body within the limit. Its error is os.ErrDeadlineExceeded for one that does not come.
func (a *API) readBody(r *http.Request, limit int64) ([]byte, error) {
	if r.ContentLength > limit {
		return nil, a.tooLarge(limit) // unread, and a client that waits for 100 Continue does not even send it
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, limit))
	if err != nil {
		return nil, a.unreadable(err, limit)
	}
	return body, nil
}

// unreadable explains why reading a body within a limit failed. It keeps os.ErrDeadlineExceeded.
func (a *API) unreadable(err error, limit int64) error {
	if over, ok := errors.AsType[*http.MaxBytesError](err); ok && over.Limit == limit {
		return a.tooLarge(limit)
	} else if ok { // the limit of a middleware
		return status.New(status.TooLarge, "", "the request body is over %d bytes", over.Limit)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return status.New(status.Malformed, "", "the request body could not be read")
}

func (a *API) tooLarge(limit int64) error {
	a.metrics.refused.count(maxBody)
	setting := "gateway.max_body"
	if limit != a.limits.MaxBody {
		setting = "the MaxBody of this route"
	}
	return status.New(status.TooLarge, "", "the request body is over %d bytes", limit).With(status.DetailHint, "the limit is "+setting)
}

// plainMediaType leaves of the content type what formats are found by: "Application/JSON ; charset=utf-8" is JSON.
func plainMediaType(h http.Header) {
	given := h.Get("Content-Type")
	if given == "" || given == jsonType {
		return
	}
	if mediaType, _, err := mime.ParseMediaType(given); err == nil && !strings.HasPrefix(mediaType, "multipart/") { // that needs its boundary
		h.Set("Content-Type", mediaType)
	}
}

// LateBody reports whether a request has ended because its body stopped, or only trickled. Its context has ended too, and reading
// fails with os.ErrDeadlineExceeded.
func LateBody(r *http.Request) bool {
	x := httpserver.Of(r.Context())
	return x != nil && x.Ended(httpserver.SlowBody)
}

// WriteLateBody answers such a request.
func WriteLateBody(w http.ResponseWriter, r *http.Request) {
	may := "it may rest for " + httpserver.BodyRest.String() + " and has to come at " + size(httpserver.PaceStep) + " a second"
	if x := httpserver.Of(r.Context()); x != nil && x.Streams() {
		may = "each piece may take " + httpserver.StreamPiece.String()
	}
	WriteRefusal(w, r, http.StatusRequestTimeout, "request_timeout", "the request body did not arrive in time: "+may)
}
