package inlets

import (
	"bytes"
	"context"
	"net/http"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/time/rate"

	"holon/modules/broker"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// webhookRequest is the part of a webhook's HTTP request that a gateway forwards to the module. Nodes of different releases exchange
// it, so fields may be added but not changed or removed.
type webhookRequest struct {
	Header []headerField
	Body   []byte
}

// headerField is one HTTP header. Its value is a byte slice, because a header value need not be valid UTF-8.
type headerField struct {
	Name  string
	Value []byte
}

// webhookRPCMethod returns the RPC method by which a gateway forwards a webhook's requests to the receiving module.
//
// The method's name includes the webhook's name, so a gateway calls only nodes on which this webhook is configured. A "#" in the name
// prevents clashes with the module's own methods. The method is idempotent, because a message whose ID is already stored is ignored.
func webhookRPCMethod(in broker.Inlet) contract.Method[webhookRequest, struct{}] {
	return contract.Method[webhookRequest, struct{}]{Name: in.Module + "." + in.Name + "#hook", Idempotent: true, Callers: []contract.Caller{contract.Gateway}}
}

// webhookHandler verifies and stores the requests that arrive at one webhook. It runs on the nodes of the module that receives the
// messages, not on the gateway.
type webhookHandler struct {
	*messageWriter

	verify broker.Verifier
	// unverifiedLog limits the warnings about webhook requests that fail authentication to one per minute.
	unverifiedLog rate.Sometimes

	// writeLock ensures that only one batch of webhook messages is stored at a time. Requests that arrive meanwhile add their messages
	// to nextBatch, which mu guards.
	writeLock chan struct{}
	mu        sync.Mutex
	nextBatch *webhookBatch
}

// webhookBatch collects the messages of concurrent webhook requests, so that one transaction stores them all. The first request in the
// batch runs that transaction, and the other requests wait for it.
type webhookBatch struct {
	arrivals []*events.Arrival
	// done is closed when the write has ended. After that, err holds the result.
	done chan struct{}
	err  error
}

// handle serves a webhook request that a gateway has forwarded. It verifies the request, and returns when the message is stored or
// ignored.
func (h *webhookHandler) handle(ctx context.Context, req webhookRequest) (none struct{}, err error) {
	header := make(http.Header, len(req.Header))
	for _, field := range req.Header {
		header.Add(field.Name, string(field.Value))
	}
	m, err := h.verify(header, req.Body)
	if status.CodeOf(err) == status.Unavailable {
		if h.markStoreFailing("requests cannot be verified: " + err.Error()) {
			h.env.Log.WarnContext(ctx, "the inlet cannot verify requests, so it rejects all of them", "err", err)
		}
		return none, webhookRetryError(h.Name)
	}
	if err != nil {
		total := h.unverified.Add(1)
		h.unverifiedLog.Do(func() {
			h.env.Log.WarnContext(ctx, "the inlet refused a request that it could not verify", "err", err, "refused_so_far", total)
		})
		return none, status.New(status.Unauthenticated, "hook_unverified", "%s", err)
	}
	arrivals := h.convertBatch([]broker.Message{m})
	if len(arrivals) == 0 {
		return none, nil
	}
	err = h.writeInSharedBatch(ctx, arrivals)
	if err != nil && status.CodeOf(err) != status.StorageFull && status.CodeOf(err) != status.Unavailable {
		return none, webhookRetryError(h.Name) // the cause is in the log and in the inlet's state
	}
	return none, err
}

// webhookRetryError returns the error that makes the sender of a webhook retry: status 503 with a Retry-After header.
func webhookRetryError(inlet string) error {
	return status.New(status.Unavailable, "inlet_unavailable", "inlet %s cannot store the message now: send it again", inlet).
		With(status.DetailRetryAfter, "5")
}

// writeInSharedBatch stores the messages of one webhook request in a batch with the messages of concurrent requests. All requests in
// the batch get the same result.
func (h *webhookHandler) writeInSharedBatch(ctx context.Context, arrivals []*events.Arrival) error {
	h.mu.Lock()
	isLeader := h.nextBatch == nil
	if isLeader {
		h.nextBatch = &webhookBatch{done: make(chan struct{})}
	}
	g := h.nextBatch
	g.arrivals = append(g.arrivals, arrivals...)
	h.mu.Unlock()
	if !isLeader {
		select {
		case <-g.done:
			return g.err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	h.writeLock <- struct{}{}
	defer func() { <-h.writeLock }()
	defer close(g.done)
	h.mu.Lock()
	h.nextBatch = nil
	h.mu.Unlock()
	g.err = webhookRetryError(h.Name) // the batch's other requests get this error if the write panics
	_, g.err = h.write(context.WithoutCancel(ctx), g.arrivals)
	return g.err
}

// maxHookBodyBytes limits the body of a webhook request. It is large enough for the largest payload in base64 plus its attributes.
const maxHookBodyBytes = 512 << 10

func webhookPath(inlet string) string { return "/hooks/" + inlet }

// webhookInput is the input of a webhook's route. It keeps the body unparsed, because the signature covers the exact bytes.
type webhookInput struct {
	RawBody []byte `contentType:"*/*"`
	header  []headerField
}

// Resolve copies the request's headers into the input. The HTTP library huma calls it before the handler. The Cookie header is left
// out, because a browser's session must not reach the module.
func (in *webhookInput) Resolve(ctx huma.Context) []error {
	ctx.EachHeader(func(name, value string) {
		if !strings.EqualFold(name, "Cookie") {
			in.header = append(in.header, headerField{name, []byte(value)})
		}
	})
	return nil
}

// WebhookRoutes returns the gateway's HTTP route for a webhook, POST /hooks/NAME. The route forwards each request by RPC to the module
// that receives the webhook's messages. link must be the gateway's own rpc.Link.
func WebhookRoutes(link rpc.Link, in broker.Inlet) web.Surface {
	call := rpc.Bind(link, webhookRPCMethod(in))
	route := web.Route{
		Method: http.MethodPost, Path: webhookPath(in.Name), ID: "hook-" + in.Name, Access: web.Public, Status: http.StatusAccepted,
		Summary: "Send a message to the inlet " + in.Name,
		About: "Takes a CloudEvent or plain JSON. The request must prove its sender (" + in.Hook.String() + "). " +
			"202 says that the message is stored; one with a known id has no further effect. After 429, 503 or 507, send it again.",
		Codes: []status.Code{status.Unauthenticated, status.StorageFull}, MaxBody: maxHookBodyBytes, Lenient: true,
	}
	return web.Surface{Module: in.Module, Routes: func(a *web.API) {
		web.Add(a, route, func(ctx context.Context, req *webhookInput) (*struct{}, error) {
			_, err := call(ctx, webhookRequest{Header: req.header, Body: bytes.Clone(req.RawBody)}) // huma reuses its buffer
			if err != nil {
				return nil, errorForWebhookSender(in, err)
			}
			return nil, nil
		})
	}}
}

// errorForWebhookSender returns the error that the sender of a webhook sees. Unexpected failures become status 503, because senders
// give up on other statuses and a retry is always safe.
func errorForWebhookSender(in broker.Inlet, err error) error {
	switch e := status.From(err); {
	case e.Name() == "module_incompatible":
		return status.New(status.Unavailable, "inlet_unavailable", "no node of module %s has the inlet %s", in.Module, in.Name).
			With(status.DetailRetryAfter, "30").
			With(status.DetailHint, "give the module's nodes the setting inlets."+in.Name+" too, and restart them")
	case e.Code == status.Unauthenticated, e.Code == status.StorageFull, e.Code == status.Unavailable, e.Code == status.Canceled:
		return err
	default:
		return webhookRetryError(in.Name)
	}
}
