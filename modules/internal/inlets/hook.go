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

// hookRequest is what a gateway passes on of an HTTP request. It travels between releases: only add to it.
type hookRequest struct {
	Header []headerField
	Body   []byte
}

// headerField has bytes, because a value need not be UTF-8.
type headerField struct {
	Name  string
	Value []byte
}

// hookMethod has the inlet in its name, so that a gateway chooses only among the nodes that have the inlet. No method of a contract has a
// name like it. The receipt makes it idempotent.
func hookMethod(in broker.Inlet) contract.Method[hookRequest, struct{}] {
	return contract.Method[hookRequest, struct{}]{Name: in.Module + "." + in.Name + "#hook", Idempotent: true, Callers: []contract.Caller{contract.Gateway}}
}

// hook verifies and stores the requests of one inlet, on a node of its module.
type hook struct {
	*writer

	verify broker.Verifier
	// unverifiedLog limits the log to one line a minute.
	unverifiedLog rate.Sometimes

	// writeLock is full while a group is written. Requests that come meanwhile join the group next.
	writeLock chan struct{}
	mu        sync.Mutex
	nextGroup *writeGroup
}

// writeGroup is the requests that share a transaction. The first of them writes it.
type writeGroup struct {
	arrivals []*events.Arrival
	// done is closed when err is set.
	done chan struct{}
	err  error
}

func (h *hook) handle(ctx context.Context, req hookRequest) (none struct{}, err error) {
	header := make(http.Header, len(req.Header))
	for _, field := range req.Header {
		header.Add(field.Name, string(field.Value))
	}
	m, err := h.verify(header, req.Body)
	if status.CodeOf(err) == status.Unavailable {
		if h.markBlocked("requests cannot be verified: " + err.Error()) {
			h.log.WarnContext(ctx, "the inlet cannot verify requests, so it rejects all of them", "err", err)
		}
		return none, errTryAgain(h.Name)
	}
	if err != nil {
		total := h.unverified.Add(1)
		h.unverifiedLog.Do(func() {
			h.log.WarnContext(ctx, "the inlet refused a request that it could not verify", "err", err, "refused_so_far", total)
		})
		return none, status.New(status.Unauthenticated, "hook_unverified", "%s", err)
	}
	arrivals := h.convertBatch([]broker.Message{m})
	if len(arrivals) == 0 {
		return none, nil
	}
	err = h.writeInGroup(ctx, arrivals)
	if err != nil && status.CodeOf(err) != status.StorageFull && status.CodeOf(err) != status.Unavailable {
		return none, errTryAgain(h.Name) // the inlet's state and the log have the reason
	}
	return none, err
}

// errTryAgain is the error that makes a sender try again.
func errTryAgain(inlet string) error {
	return status.New(status.Unavailable, "inlet_unavailable", "inlet %s cannot store the message now: send it again", inlet).
		With(status.DetailRetryAfter, "5")
}

// writeInGroup writes arrivals together with those of concurrent requests.
func (h *hook) writeInGroup(ctx context.Context, arrivals []*events.Arrival) error {
	h.mu.Lock()
	isLeader := h.nextGroup == nil
	if isLeader {
		h.nextGroup = &writeGroup{done: make(chan struct{})}
	}
	g := h.nextGroup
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
	h.nextGroup = nil
	h.mu.Unlock()
	g.err = errTryAgain(h.Name) // for the others, if the write panics
	_, g.err = h.write(context.WithoutCancel(ctx), g.arrivals)
	return g.err
}

// maxHookBodyBytes has room for the largest payload in base64, with its attributes.
const maxHookBodyBytes = 512 << 10

func hookPath(inlet string) string { return "/hooks/" + inlet }

// hookInput is the request as it was sent, because the signature is over those bytes.
type hookInput struct {
	RawBody []byte `contentType:"*/*"`
	header  []headerField
}

// Resolve takes the headers, except for the cookies: a browser's session is not the module's business.
func (in *hookInput) Resolve(ctx huma.Context) []error {
	ctx.EachHeader(func(name, value string) {
		if !strings.EqualFold(name, "Cookie") {
			in.header = append(in.header, headerField{name, []byte(value)})
		}
	})
	return nil
}

// HookSurface returns the route of an inlet with a Hook. The link is the gateway's.
func HookSurface(link rpc.Link, in broker.Inlet) web.Surface {
	call := rpc.Bind(link, hookMethod(in))
	route := web.Route{
		Method: http.MethodPost, Path: hookPath(in.Name), ID: "hook-" + in.Name, Access: web.Public, Status: http.StatusAccepted,
		Summary: "Send a message to the inlet " + in.Name,
		About: "Takes a CloudEvent or plain JSON. The request must prove its sender (" + in.Hook.String() + "). " +
			"202 says that the message is stored; one with a known id has no further effect. After 429, 503 or 507, send it again.",
		Codes: []status.Code{status.Unauthenticated, status.StorageFull}, MaxBody: maxHookBodyBytes, Lenient: true,
	}
	return web.Surface{Module: in.Module, Routes: func(a *web.API) {
		web.Add(a, route, func(ctx context.Context, req *hookInput) (*struct{}, error) {
			_, err := call(ctx, hookRequest{Header: req.header, Body: bytes.Clone(req.RawBody)}) // huma reuses its buffer
			if err != nil {
				return nil, senderError(in, err)
			}
			return nil, nil
		})
	}}
}

// senderError makes 503 of every failure that a retry may mend: senders give up on other statuses, and a retry is always safe.
func senderError(in broker.Inlet, err error) error {
	switch e := status.From(err); {
	case e.Name() == "module_incompatible":
		return status.New(status.Unavailable, "inlet_unavailable", "no node of module %s has the inlet %s", in.Module, in.Name).
			With(status.DetailRetryAfter, "30").
			With(status.DetailHint, "give the module's nodes the setting inlets."+in.Name+" too, and restart them")
	case e.Code == status.Unauthenticated, e.Code == status.StorageFull, e.Code == status.Unavailable, e.Code == status.Canceled:
		return err
	default:
		return errTryAgain(in.Name)
	}
}
