package httpapi

import (
	"encoding/json"
	"io"
	"net/http"
	"sync"

	"holon/transport/runtime/tracedetail"
)

// maxKeptBody is the size in bytes of the largest body that is kept with a request.
const maxKeptBody = 16 << 10

// bodyCopy collects a body while it is read or written.
type bodyCopy struct {
	// mu is needed because a proxy may still be sending the body when the request ends.
	mu   sync.Mutex
	body tracedetail.Body
}

func (c *bodyCopy) add(p []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.body.Size += int64(len(p)); c.body.Size <= maxKeptBody {
		c.body.Text += string(p)
	} else {
		c.body.Text = "" // the secrets in a part of a document cannot be found reliably
	}
}

// collected returns the body. Its text is empty if fewer than announcedSize bytes were read, as when a request is refused.
func (c *bodyCopy) collected(contentType string, announcedSize int64) tracedetail.Body {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.body.Size < announcedSize {
		return tracedetail.Body{Type: contentType, Size: announcedSize}
	}
	return tracedetail.Body{Type: contentType, Size: c.body.Size, Text: c.body.Text}
}

// copiedBody is a request's body that adds what is read to a bodyCopy.
type copiedBody struct {
	io.ReadCloser
	to *bodyCopy
}

func (b copiedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.to.add(p[:n])
	return n, err
}

// keptExchange collects the bodies of a request and of its response, on a node that keeps its requests (keep_requests).
type keptExchange struct {
	request, response bodyCopy
	// contentType and hasToken describe the request's headers as they arrived, because later steps change them.
	contentType string
	hasToken    bool
}

// keepExchange begins to collect the bodies of r and w.
func keepExchange(w *response, r *http.Request) {
	x := &keptExchange{contentType: r.Header.Get("Content-Type"), hasToken: r.Header.Get("Authorization") != ""}
	w.kept = x
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = copiedBody{r.Body, &x.request}
	}
}

// addToTrace adds the finished request to its trace. The receiver of the span removes the secrets.
func (x *keptExchange) addToTrace(record Request, w *response, r *http.Request) {
	encoded, _ := json.Marshal(tracedetail.HTTPExchange[Request]{ // strings and numbers cannot fail
		Record: record, Origin: urlScheme(r) + "://" + truncateText(r.Host, maxRecordedPath), Query: truncateText(r.URL.RawQuery, maxKeptBody),
		HasToken: x.hasToken || record.Subject != "", Request: x.request.collected(x.contentType, r.ContentLength), Response: x.response.collected(w.Header().Get("Content-Type"), 0),
	})
	span := tracedetail.Start(r.Context(), tracedetail.Exchange, record.Route)
	span.SetAttributes(tracedetail.ExchangeKey.String(string(encoded)))
	span.End()
}
