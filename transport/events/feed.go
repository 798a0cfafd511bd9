package events

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"time"

	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/http/recheck"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// Feed broadcasts events to any number of clients of one instance, such as open streams. A slow client does not delay the others, and
// is disconnected when it is more than 1,024 events behind. All clients get the same value, so they must not modify it. The zero Feed
// is ready for use. With modules.Tenant, a client gets only the events of its own tenant, and those of a shared module that have none.
// It is not disconnected for the events of other tenants.
//
// The part modules.Feed provides a feed; docs/http.md has a typed route that uses it. A plain handler needs modules.HTTP.Streams, and
// serves each client like this:
//
//	me := r.Header.Get("X-Holon-Subject")
//	feed.Serve(web.OpenStream(w, r, "text/event-stream"), func(o order.Order) (any, bool) { return o, o.UserID == me })
type Feed[E any] struct {
	clients feedClients[E]
}

// keepAliveInterval is the longest time without a write to a stream. It is shorter than the timeouts of proxies and of web.Stream.
const keepAliveInterval = 5 * time.Second

// ErrMissed means that a client of a Feed was disconnected because it has missed events.
var ErrMissed = errors.New("the client has missed events")

var errAllTenants = status.New(status.Internal, tenancy.MissingReason,
	"a feed's client needs one tenant, but its context is from ContextValue.All, which is only for statements: "+
		"name a tenant with ContextValue.With")

// Send passes an event to the connected clients. It never waits for them.
func (f *Feed[E]) Send(ctx context.Context, e E) { f.clients.send(ctx, e) }

// Disconnect ends the streams of the clients, so that they connect again and load the current state. If ctx has a tenant, it ends only
// that tenant's streams.
func (f *Feed[E]) Disconnect(ctx context.Context) { f.clients.removeAll(ctx) }

// Follow returns the events that are sent from this call on, for a WebSocket or a long poll. The sequence is for one loop, and ends
// when ctx does, or when the client has missed events. If ctx is for all tenants, Follow logs an error, and the sequence is empty.
func (f *Feed[E]) Follow(ctx context.Context) iter.Seq[E] {
	sub, err := f.subscribe(ctx)
	if err != nil {
		return func(func(E) bool) {}
	}
	stop := context.AfterFunc(ctx, sub.close) // the caller may never range over the sequence
	return func(yield func(E) bool) {
		defer stop()
		defer sub.close()
		for ctx.Err() == nil {
			batch, changed, err := sub.read()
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
			case <-sub.expiry():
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
// Serve returns nil when the client has gone or the node stops, and [ErrMissed] when the client has missed events. It also fails if
// the request is for all tenants, or a value cannot be encoded.
func (f *Feed[E]) Serve(s Stream, view func(E) (data any, ok bool)) error {
	ctx := context.Background()
	if s, ok := s.(interface{ Context() context.Context }); ok {
		ctx = s.Context()
	}
	sub, err := f.subscribe(ctx)
	if err != nil {
		return err
	}
	defer sub.close()
	var out bytes.Buffer
	var written time.Time
	for {
		batch, changed, err := sub.read()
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
		if err := s.Wait(changed, sub.limitWait(keepAliveInterval-time.Since(written))); err != nil {
			return nil //nolint:nilerr // so is a node that stops
		}
	}
}

// feedSubscription is a client's connection to a Feed.
type feedSubscription[E any] struct {
	clients *feedClients[E]
	client  *feedClient[E]
	// deadline is set if nothing checks that the client keeps its tenant. The client must then connect again, which repeats the check.
	deadline time.Time
}

// subscribe connects a client. It also logs its error, because Follow cannot return it, and the callers of Serve have begun to respond.
func (f *Feed[E]) subscribe(ctx context.Context) (*feedSubscription[E], error) {
	client, tenant := f.clients.add(ctx)
	sub := &feedSubscription[E]{clients: &f.clients, client: client}
	if tenant.IsAll {
		sub.close()
		log := cmp.Or(httpchain.LoggerOf(ctx), slog.Default()) //nolint:forbidigo // only a request has a logger in its context
		log.ErrorContext(ctx, "a feed has refused a client", "err", errAllTenants)
		return nil, errAllTenants
	}
	if tenant.ID != "" && !recheck.Covers(ctx, tenant.ID) {
		sub.deadline = time.Now().Add(recheck.MaxStreamTime)
	}
	return sub, nil
}

func (s *feedSubscription[E]) close() { s.clients.remove(s.client) }

// read is like feedClients.read, and also fails from the deadline on.
func (s *feedSubscription[E]) read() ([]E, <-chan struct{}, error) {
	if !s.deadline.IsZero() && time.Until(s.deadline) <= 0 {
		return nil, nil, ErrMissed
	}
	return s.clients.read(s.client)
}

// limitWait shortens a wait so that it ends at the deadline.
func (s *feedSubscription[E]) limitWait(d time.Duration) time.Duration {
	if s.deadline.IsZero() {
		return d
	}
	return min(d, time.Until(s.deadline))
}

// expiry returns a channel that receives at the deadline, or nil if there is none.
func (s *feedSubscription[E]) expiry() <-chan time.Time {
	if s.deadline.IsZero() {
		return nil
	}
	return time.After(time.Until(s.deadline))
}
