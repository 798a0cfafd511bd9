package events

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"sync"
	"time"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// Feed broadcasts events to any number of clients of one instance, such as open streams. A slow client does not delay the others, and
// is disconnected when it is more than 1,024 events behind. All clients get the same value, so they must not modify it. The zero Feed
// is ready for use. With modules.Tenant, a client gets only the events of its own tenant, and those of a shared module that have none.
//
// The part modules.Feed provides a feed; docs/http.md has a typed route that uses it. A plain handler needs modules.HTTP.Streams, and
// serves each client like this:
//
//	me := r.Header.Get("X-Holon-Subject")
//	feed.Serve(web.OpenStream(w, r, "text/event-stream"), func(o order.Order) (any, bool) { return o, o.UserID == me })
type Feed[E any] struct {
	mu sync.Mutex
	// recent is a ring buffer of the latest events. Events are numbered, and event n is at index n % maxFeedLag. sent is the number of
	// the next event.
	recent []feedEntry[E]
	sent   int
	// generation counts the calls of Disconnect. A client that connected at an earlier count is disconnected.
	generation int
	changed    wake.Signal
}

// feedEntry is an event of a Feed, with its origin.
type feedEntry[E any] struct {
	event  E
	origin feedParty
}

// feedParty is the sender of an event, or a client. tenantName is empty unless its context is marked; see [tenancy.Name.Mark].
type feedParty struct {
	values     string
	tenantName tenancy.Name
	isShared   bool
}

func feedPartyOf(ctx context.Context) feedParty {
	return feedParty{callctx.EncodedValuesOf(ctx), tenancy.NameOf(ctx), tenancy.IsShared(ctx)}
}

// maySee reports whether a client gets an event. It is enough that one of the two knows which value is the tenant.
func (client feedParty) maySee(origin feedParty) bool {
	name := cmp.Or(client.tenantName, origin.tenantName)
	if name == "" {
		return true
	}
	owner, reader := name.In(origin.values), name.In(client.values)
	if owner.ID == "" {
		return reader.IsAll || origin.isShared
	}
	return reader.IsAll || reader.ID == owner.ID
}

const (
	// maxFeedLag is how many events a client of a Feed may fall behind before it is disconnected.
	maxFeedLag = 1024
	// keepAliveInterval is the longest time without a write to a stream. It is shorter than the timeouts of proxies and of web.Stream.
	keepAliveInterval = 5 * time.Second
)

// ErrMissed means that a client of a Feed was disconnected because it has missed events.
var ErrMissed = errors.New("the client has missed events")

// Send passes an event to the connected clients. It never waits for them.
func (f *Feed[E]) Send(ctx context.Context, e E) {
	entry := feedEntry[E]{e, feedPartyOf(ctx)}
	f.mu.Lock()
	if len(f.recent) < maxFeedLag {
		f.recent = append(f.recent, entry)
	} else {
		f.recent[f.sent%maxFeedLag] = entry
	}
	f.sent++
	f.mu.Unlock()
	f.changed.Send()
}

// Disconnect ends the streams of all clients, so that they connect again and load the current state.
func (f *Feed[E]) Disconnect(context.Context) {
	f.mu.Lock()
	f.generation++
	f.mu.Unlock()
	f.changed.Send()
}

// Follow returns the events that are sent from this call on, for a WebSocket or a long poll. The sequence ends when ctx does, or
// when the client has missed events.
func (f *Feed[E]) Follow(ctx context.Context) iter.Seq[E] {
	pos := f.currentPosition(feedPartyOf(ctx))
	return func(yield func(E) bool) {
		for ctx.Err() == nil {
			changed := f.changed.Next()
			batch, err := f.readFrom(&pos)
			if err != nil {
				return
			}
			for _, e := range batch {
				if !yield(e) {
					return
				}
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// Stream is the part of a *web.Stream that a Feed writes to. A stream without the method Context of web.Stream has no tenant.
type Stream interface {
	io.Writer
	Wait(news <-chan struct{}, d time.Duration) error
}

// Serve streams the feed's new events to one client as server-sent events. s is usually a *web.Stream. For each event, view returns
// the value to send as JSON, or false if this client may not see the event.
//
// Serve returns nil when the client has gone or the node stops, and [ErrMissed] when the client has missed events. Any other error
// comes from the JSON encoding.
func (f *Feed[E]) Serve(s Stream, view func(E) (data any, ok bool)) error {
	var client feedParty
	if s, ok := s.(interface{ Context() context.Context }); ok {
		client = feedPartyOf(s.Context())
	}
	pos := f.currentPosition(client)
	var out bytes.Buffer
	var written time.Time
	for {
		changed := f.changed.Next()
		batch, err := f.readFrom(&pos)
		if err != nil {
			return err
		}
		for _, e := range batch {
			if data, ok := view(e); ok {
				text, err := payload.Marshal(data)
				if err != nil {
					return fmt.Errorf("encode a server-sent event: %w", err)
				}
				fmt.Fprintf(&out, "data: %s\n\n", text)
			}
		}
		if out.Len() == 0 && time.Since(written) >= keepAliveInterval {
			out.WriteString(":\n\n") // an SSE comment; the first one shows the client that it is connected
		}
		if out.Len() > 0 {
			if _, err := out.WriteTo(s); err != nil {
				return nil //nolint:nilerr // a client that leaves is the usual end
			}
			written = time.Now()
		}
		if err := s.Wait(changed, keepAliveInterval-time.Since(written)); err != nil {
			return nil //nolint:nilerr // so is a node that stops
		}
	}
}

// feedPosition is a client's read position in a Feed. next is the number of the next event to read. generation is how often
// Feed.Disconnect had been called when the client connected.
type feedPosition struct {
	next, generation int
	client           feedParty
}

func (f *Feed[E]) currentPosition(client feedParty) feedPosition {
	f.mu.Lock()
	defer f.mu.Unlock()
	return feedPosition{f.sent, f.generation, client}
}

// readFrom returns the client's events from a position on, and advances the position. It returns ErrMissed if the client must be disconnected.
func (f *Feed[E]) readFrom(pos *feedPosition) ([]E, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if pos.generation != f.generation || f.sent-pos.next > maxFeedLag {
		return nil, ErrMissed
	}
	batch := make([]E, 0, f.sent-pos.next)
	for ; pos.next < f.sent; pos.next++ {
		if entry := f.recent[pos.next%maxFeedLag]; pos.client.maySee(entry.origin) {
			batch = append(batch, entry.event)
		}
	}
	return batch, nil
}
