package proxy

import (
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"holon/modules/gateway/internal/proxy/internal/http1"
	"holon/transport/adapter"
	"holon/transport/contract"
)

// plain reports whether a request can go by a wire, as most can: all of it is there, and what comes back is one answer.
func (f *forwarder) plain(r *http.Request, body *sending) bool {
	return http1.Supported && f.service.members.Load().plain && !f.route.Streams && r.Header["Upgrade"] == nil &&
		(body == nil || body.keeps && r.ContentLength > 0 && r.ContentLength <= http1.MaxBodySize)
}

// tellable reports whether headers can say who asks. Other issuers put into tokens what they like; net/http's transport sends no request
// where they cannot, and a wire would say something else.
func tellable(who contract.Principal) bool {
	return httpguts.ValidHeaderFieldValue(who.Subject) && httpguts.ValidHeaderFieldValue(who.Key) &&
		!slices.ContainsFunc(who.Roles, untellable) && !slices.ContainsFunc(who.Scopes, untellable)
}

func untellable(text string) bool { return !httpguts.ValidHeaderFieldValue(text) }

// forward does for a plain request what httputil.ReverseProxy does for the others, without a goroutine of its own.
func (f *forwarder) forward(w *watched, r *http.Request, e *errand) {
	out := f.rewriter.outgoing(r, r.Header) // nobody needs them as they came any more
	resp, err := e.trip.RoundTrip(out)
	if err == nil {
		if err = f.modify(resp); err != nil {
			_ = resp.Body.Close() // nobody wants it
		}
	}
	if err != nil {
		f.fail(w, out, err)
		return
	}
	defer func() { _ = resp.Body.Close() }() // all that matters of it has been read
	head := w.Header()
	adapter.DropHop(resp.Header)
	delete(resp.Header, "Trailer") // net/http has read it
	add(head, resp.Header)
	announced := len(resp.Trailer)
	if announced > 0 {
		head["Trailer"] = append(head["Trailer"], strings.Join(slices.Collect(maps.Keys(resp.Trailer)), ", "))
	}
	w.WriteHeader(resp.StatusCode)
	if err := pass(w, resp); err != nil {
		panic(http.ErrAbortHandler) // half an answer must not look whole
	}
	if len(resp.Trailer) == 0 {
		return
	}
	_ = http.NewResponseController(w).Flush() // else net/http could give the answer a length, and then it has no trailers
	for name, values := range resp.Trailer {
		if len(resp.Trailer) != announced {
			name = http.TrailerPrefix + name
		}
		head[name] = append(head[name], values...)
	}
}

// add adds headers that nobody else uses.
func add(to, from http.Header) {
	for name, values := range from {
		if said := to[name]; len(said) > 0 {
			values = append(said[:len(said):len(said)], values...)
		}
		to[name] = values
	}
}

// Interim passes on a provisional answer. What the gateway says stays for the one that follows.
func (e *errand) Interim(early *http.Response) {
	w := e.writer
	h := w.Header()
	own := maps.Clone(h)
	adapter.DropHop(early.Header)
	add(h, early.Header)
	w.WriteHeader(early.StatusCode)
	clear(h)
	maps.Copy(h, own)
}

// pass copies the body of an answer. What has no length may be made while it is sent, so the client gets each piece when it comes.
func pass(w *watched, resp *http.Response) error {
	if resp.Body == http.NoBody {
		return nil
	}
	pieces := resp.ContentLength < 0 || strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream")
	control := http.NewResponseController(w)
	buffer := buffers.Get()
	defer buffers.Put(buffer)
	for {
		if pieces {
			if err := control.Flush(); err != nil {
				return err
			}
		}
		n, err := resp.Body.Read(buffer)
		if n > 0 {
			if _, err := w.Write(buffer[:n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
