package inlets

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"holon/modules/broker"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tracedetail"
	"holon/transport/status"
)

// webhookRequest is the part of a webhook's HTTP request that a gateway forwards to the module. Nodes of different releases exchange
// it, so fields may be added but not changed or removed.
type webhookRequest struct {
	Header []headerField
	Body   []byte
	// URL is the URL as the sender has requested it.
	URL []byte
}

// webhookReply is the response of a broker.Responder. It is empty for other hooks. Fields may be added but not changed or removed.
type webhookReply struct {
	ContentType string `json:",omitempty"`
	Body        []byte `json:",omitempty"`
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
func webhookRPCMethod(in broker.Inlet) contract.Method[webhookRequest, webhookReply] {
	return contract.Method[webhookRequest, webhookReply]{Name: in.Module + "." + in.Name + "#hook", Idempotent: true, Callers: []contract.Caller{contract.Gateway}}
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
	arrivals []*delivery.Arrival
	// done is closed when the write has ended. After that, err holds the result.
	done chan struct{}
	err  error
}

// handle serves a webhook request that a gateway has forwarded. It returns when the message is stored or ignored.
func (h *webhookHandler) handle(ctx context.Context, req webhookRequest) (reply webhookReply, err error) {
	header := make(http.Header, len(req.Header))
	for _, field := range req.Header {
		header.Add(field.Name, string(field.Value))
	}
	header.Set(broker.URLHeader, string(req.URL))
	err = h.verifyAndStore(ctx, header, req.Body)
	if responder, ok := h.Hook.(broker.Responder); ok && err == nil {
		reply.ContentType, reply.Body = responder.Respond(header, req.Body)
	}
	return reply, err
}

// verifyAndStore verifies a request, and stores its message unless the verifier or the settings ignore it.
func (h *webhookHandler) verifyAndStore(ctx context.Context, header http.Header, body []byte) error {
	m, err := h.verify(header, body)
	if errors.Is(err, broker.ErrIgnore) {
		h.ignored.Add(1)
		return nil
	}
	if status.CodeOf(err) == status.Unavailable {
		if h.markStoreFailing("requests cannot be verified: " + err.Error()) {
			h.env.Log.WarnContext(ctx, "the inlet cannot verify requests, so it rejects all of them", "err", err)
		}
		return webhookRetryError(h.Name)
	}
	if err != nil {
		total := h.unverified.Add(1)
		h.unverifiedLog.Do(func() {
			h.env.Log.WarnContext(ctx, "the inlet refused a request that it could not verify", "err", err, "refused_so_far", total)
		})
		return status.New(status.Unauthenticated, "hook_unverified", "%s", err)
	}
	arrival, err := h.converter.convert(m)
	switch {
	case errors.Is(err, errTooLarge): // unlike a broker, the sender can be told, and keeps the message
		return status.New(status.TooLarge, "", "%s", err)
	case arrival == nil:
		h.ignored.Add(1)
		return nil
	}
	arrival.Event.Trace = traceparentOf(ctx, arrival.Event.Trace)
	err = h.writeAndTrace(ctx, arrival)
	if err != nil && status.CodeOf(err) != status.StorageFull && status.CodeOf(err) != status.Unavailable {
		return webhookRetryError(h.Name) // the cause is in the log and in the inlet's state
	}
	return err
}

// traceparentOf returns the trace that a webhook's event continues. That is the trace of the request in ctx, unless the sender has put
// a valid traceparent into the message.
func traceparentOf(ctx context.Context, fromSender string) string {
	format := propagation.TraceContext{}
	header := propagation.MapCarrier{"traceparent": fromSender}
	format.Inject(format.Extract(ctx, header), header)
	return header["traceparent"]
}

// writeAndTrace stores a message, and adds it to the time line of its own request, whichever request of the batch runs the transaction.
func (h *webhookHandler) writeAndTrace(ctx context.Context, a *delivery.Arrival) error {
	if !tracedetail.Wanted(ctx) {
		return h.writeInSharedBatch(ctx, a)
	}
	span := tracedetail.Start(ctx, tracedetail.Event, a.Event.Topic)
	received := time.Now()
	if err := h.writeInSharedBatch(ctx, a); err != nil {
		return err // the span never ends, so the time line leaves it out
	}
	span.SetAttributes(attribute.String("holon.key", tenancy.PlainKey(a.Event.Key)), attribute.Bool("holon.again", !a.New))
	if a.Tenant.ID != "" {
		span.SetAttributes(tracedetail.TenantKey.String(a.Tenant.ID))
	}
	if a.New {
		span.SetAttributes(tracedetail.EventKey.String(a.Event.ID), attribute.Bool("holon.parked", a.Reason != ""))
	}
	span.End(trace.WithTimestamp(received))
	return nil
}

// webhookRetryError returns the error that makes the sender of a webhook retry: status 503 with a Retry-After header.
func webhookRetryError(inlet string) error {
	return status.New(status.Unavailable, "inlet_unavailable", "inlet %s cannot store the message now: send it again", inlet).
		With(status.DetailRetryAfter, "5")
}

// writeInSharedBatch stores the message of one webhook request in a batch with the messages of concurrent requests. All requests in
// the batch get the same result.
func (h *webhookHandler) writeInSharedBatch(ctx context.Context, arrival *delivery.Arrival) error {
	h.mu.Lock()
	isLeader := h.nextBatch == nil
	if isLeader {
		h.nextBatch = &webhookBatch{done: make(chan struct{})}
	}
	g := h.nextBatch
	g.arrivals = append(g.arrivals, arrival)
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

// maxHookBodyBytes returns the limit for the body of a webhook request. It leaves space for the data's encoding, which in a form triples
// each byte, and for attributes. The request must also fit into one call between nodes, together with its headers.
func maxHookBodyBytes(in broker.Inlet) int64 {
	return int64(min(4*max(maxDataBytes(in), model.MaxPayload), wire.MaxMessage*7/8))
}

func webhookPath(inlet string) string { return "/hooks/" + inlet }

// webhookInput is the input of a webhook's route. It keeps the body unparsed, because the signature covers the exact bytes. A
// CloudEvent without data has no body in binary mode.
type webhookInput struct {
	RawBody []byte `contentType:"*/*" required:"false"`
	header  []headerField
	request *http.Request
}

// acceptedOutput is the usual response to a webhook. It is an empty JSON object, because Supabase takes a 202 without JSON as a failure.
type acceptedOutput struct{ Body map[string]string }

// responderOutput is the response that a broker.Responder has chosen.
type responderOutput struct {
	ContentType string `header:"Content-Type" hidden:"true"`
	Body        []byte `contentType:"*/*"`
}

// Resolve copies the request's headers into the input. Package web calls it before the handler. The Cookie header is left out,
// because a browser's session must not reach the module.
func (in *webhookInput) Resolve(ctx huma.Context) []error {
	in.request, _ = humago.Unwrap(ctx)
	ctx.EachHeader(func(name, value string) {
		if !strings.EqualFold(name, "Cookie") {
			in.header = append(in.header, headerField{name, []byte(value)})
		}
	})
	return nil
}

// WebhookRoutes returns the gateway's HTTP route for a webhook, POST /hooks/NAME. The route forwards each request by RPC to the module
// that receives the webhook's messages. link must be the gateway's own rpc.Link.
func WebhookRoutes(link rpc.Link, in broker.Inlet, hub *Hub, log *slog.Logger) httpapi.Surface {
	call := rpc.Bind(link, webhookRPCMethod(in))
	success := http.StatusAccepted
	if _, ok := in.Hook.(broker.Responder); ok {
		success = http.StatusOK
	}
	route := httpapi.Route{
		Method: http.MethodPost, Path: webhookPath(in.Name), ID: "hook-" + in.Name, Access: httpapi.Public, Status: success,
		Summary: "Send a message to the webhook " + in.Name,
		About: "Accepts a message, such as a CloudEvent or plain JSON. The sender must authenticate (" + in.Hook.String() + "). " +
			strconv.Itoa(success) + " means that the message is stored. A duplicate with the same ID has no further effect. " +
			"After 429, 503 or 507, send the message again.",
		Codes: []status.Code{status.Unauthenticated, status.StorageFull}, MaxBody: maxHookBodyBytes(in), Lenient: true,
		MaxBodySetting: "inlets." + in.Name + ".max_bytes", AfterResponse: hub.refusalReporter(in.Name, log),
	}
	return httpapi.Surface{Module: in.Module, Routes: func(a *httpapi.RouteTable) {
		forward := func(ctx context.Context, req *webhookInput) (*responderOutput, error) {
			reply, err := call(ctx, webhookRequest{Header: req.header, Body: req.RawBody, URL: []byte(a.PublicURL(req.request))})
			if err != nil {
				return nil, errorForWebhookSender(in, err)
			}
			return &responderOutput{cmp.Or(reply.ContentType, "text/plain; charset=utf-8"), reply.Body}, nil
		}
		if success == http.StatusOK {
			httpapi.Add(a, route, forward)
			return
		}
		httpapi.Add(a, route, func(ctx context.Context, req *webhookInput) (*acceptedOutput, error) {
			_, err := forward(ctx, req)
			return &acceptedOutput{map[string]string{}}, err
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
	case e.Code == status.Unauthenticated, e.Code == status.TooLarge, e.Code == status.StorageFull, e.Code == status.Unavailable, e.Code == status.Canceled:
		return err
	default:
		return webhookRetryError(in.Name)
	}
}
