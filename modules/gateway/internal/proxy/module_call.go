package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"

	"holon/modules/gateway/internal/routes"
	"holon/transport/status"
	"holon/transport/web"
)

// moduleCall is a call of a module's gRPC service, by gRPC, gRPC-Web or Connect. It is forwarded like any request to a handler, and is
// the ResponseWriter of that request.
//
// It passes on only whole messages. So however the response breaks off, the call can end with a status that the client understands.
type moduleCall struct {
	http.ResponseWriter
	// isKnown is true if the program has the method's descriptor. An unknown method counts as a stream, so that it cannot delay a stop.
	isKnown, isStream bool
	// protocol is the request's protocol until the response begins, and then that of the response.
	protocol callProtocol
	// body is nil unless the call has messages and came by HTTP/2.
	body *replayableBody

	// fromHandler is true once the handler has begun the response. trailersOnly is true if the response's headers hold the status.
	begun, fromHandler, trailersOnly bool
	// partial holds the bytes of the message that is still incomplete.
	partial  bytes.Buffer
	messages messageCounter
	// code is the call's status, once hasStatus is true.
	code      codes.Code
	hasStatus bool
}

// isModuleCall reports whether r calls a service that the route's module has listed. Connect may use GET for that. A handler with AsSent
// needs no list, unless it has a timeout, which a client could lift by making its request look like a call.
func isModuleCall(route *routes.CompiledRoute, r *http.Request) bool {
	if r.Method != http.MethodPost && r.Method != http.MethodGet {
		return false
	}
	if route.NoTimeout && protocolOf(r.Header) != unframed {
		return true
	}
	return len(route.GRPCServices) > 0 && slices.Contains(route.GRPCServices, path.Base(path.Dir(r.URL.Path)))
}

// newModuleCall returns the call that r makes, or nil if r is an ordinary request. A known method is counted under its own name.
func newModuleCall(route *routes.CompiledRoute, w http.ResponseWriter, r *http.Request) *moduleCall {
	if !isModuleCall(route, r) {
		return nil
	}
	c := &moduleCall{protocol: protocolOf(r.Header)}
	c.isStream = c.protocol != unframed
	if method := findMethod(r.URL.Path); method != nil {
		c.isKnown = true
		c.isStream = method.IsStreamingClient() || method.IsStreamingServer()
		web.SetRoutePattern(w, "/"+string(method.Parent().FullName())+"/"+string(method.Name()))
	}
	return c
}

// isDuplex reports whether the call needs HTTP/2 all the way to its handler. c may be nil.
func (c *moduleCall) isDuplex() bool { return c != nil && c.body != nil }

// isTooLarge reports whether the client has sent more than the route's MaxBody.
func (c *moduleCall) isTooLarge() bool {
	return c.isDuplex() && wrapsErrorType[*http.MaxBytesError](c.body.readError())
}

// hasFailed reports whether the call has ended with a status that blames its server, in the body or in the given trailers. c may be nil.
func (c *moduleCall) hasFailed(trailer http.Header) bool {
	if c == nil {
		return false
	}
	if c.hasStatus && isServerFault(c.code) {
		return true
	}
	code, inTrailer := parseGRPCStatus(trailer)
	return inTrailer && isServerFault(code)
}

// isInterrupted reports whether err has ended a call to a healthy node, because the client's body broke off or the module stops. c may
// be nil.
func (c *moduleCall) isInterrupted(err error) bool {
	return c != nil && (http2ResetCode(err) != http2.ErrCodeNo || wrapsErrorType[*clientError](err))
}

// send sends a duplex call to another node. sent is false only if that node has certainly not processed the call.
func (c *moduleCall) send(pool *http2Pool, out *http.Request) (resp *http.Response, sent bool, err error) {
	if out.Body = c.body.readerFromStart(); out.Body == nil {
		return nil, false, errRefusedNoReplay
	}
	conn, err := pool.reserveStream(out.Context(), out.URL)
	if err != nil {
		return nil, false, err
	}
	switch resp, err = conn.RoundTrip(out); {
	case err == nil:
		body := resp.Body
		context.AfterFunc(out.Context(), func() { _ = body.Close() }) // net/http does not watch the context while it sends the request body
	case isCallNotProcessedError(err):
		return nil, false, refusedError{errRefusedNoReplay.Error()}
	}
	return resp, true, err
}

// WriteHeader begins the response, and finds out whether it consists of messages.
func (c *moduleCall) WriteHeader(httpStatus int) {
	if httpStatus >= http.StatusOK && !c.begun {
		c.begin(httpStatus)
	}
	c.ResponseWriter.WriteHeader(httpStatus)
}

func (c *moduleCall) begin(httpStatus int) {
	h := c.Header()
	c.begun = true
	c.protocol = protocolOf(h)
	if httpStatus != http.StatusOK || h["Content-Encoding"] != nil {
		c.protocol = unframed
	}
	c.code, c.hasStatus = parseGRPCStatus(h)
	c.trailersOnly = c.hasStatus
	if c.protocol != unframed { // clients would treat these headers as metadata
		h["Date"] = nil
		h["Content-Length"] = nil
	}
}

// Write passes on the messages that p completes.
func (c *moduleCall) Write(p []byte) (n int, err error) {
	if c.protocol == unframed {
		return c.ResponseWriter.Write(p)
	}
	if c.isTooLarge() {
		return 0, c.body.readError() // the handler has seen only a part of the request
	}
	for n < len(p) && err == nil {
		size := c.messages.consumeBytes(p[n:n+1], false) // the first byte may begin a message
		size += c.messages.consumeBytes(p[n+1:], true)
		c.partial.Write(p[n : n+size])
		n += size
		if c.messages.atBoundary() {
			c.code, c.hasStatus = c.protocol.parseEnd(c.partial.Bytes())
			_, err = c.partial.WriteTo(c.ResponseWriter)
		}
	}
	return n, err
}

// FlushError sends the complete messages. Headers that hold the status must wait, because their frame has to end the stream.
func (c *moduleCall) FlushError() error {
	if c.trailersOnly {
		return nil
	}
	return http.NewResponseController(c.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController find the connection.
func (c *moduleCall) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// end reports the call's status after the forwarder has returned, or has panicked with panicValue. If the handler has sent no status,
// end sends the gateway's.
func (c *moduleCall) end(r *http.Request, errs *failureReporter, panicValue any) {
	if panicValue != nil && !c.canReportAsStatus(panicValue) {
		panic(panicValue)
	}
	if panicValue == nil && !c.begun {
		c.WriteHeader(http.StatusOK)
	}
	h := c.Header()
	tooLarge := c.isTooLarge()
	if panicValue == nil && !c.hasStatus && !tooLarge {
		statuses := slices.Concat(h[http.TrailerPrefix+grpcStatusHeader], h[grpcStatusHeader])
		c.code, c.hasStatus = parseGRPCStatus(http.Header{grpcStatusHeader: statuses})
	}
	hasHandlersMessages := c.fromHandler && c.protocol != unframed
	switch {
	case c.begun && !hasHandlersMessages: // the gateway's own error, or plain HTTP, is counted already
	case c.hasStatus:
		web.SetGRPCStatus(c, uint32(c.code))
	case tooLarge:
		c.fail(r, errs.tooLargeError())
	default:
		c.fail(r, cmp.Or(accessRevokedCause(r.Context()), c.explainAbort(r, errs.route.Service)))
	}
}

// explainAbort returns the error for a call that has ended without a status.
func (c *moduleCall) explainAbort(r *http.Request, module string) error {
	timeout, hasDeadline := parseGRPCTimeout(r.Header.Get(grpcTimeoutHeader))
	switch cause := context.Cause(r.Context()); {
	case errors.Is(cause, errGatewayStopping):
		return errStopping
	case hasDeadline && time.Since(web.ArrivalTime(c)) >= timeout-min(timeout/10, maxDeadlineSlack):
		return status.New(status.DeadlineExceeded, "", "module %s did not finish within the deadline of the call", module)
	case cause != nil:
		return status.New(status.Canceled, "", "the client went away")
	}
	return status.New(status.Unavailable, "service_unavailable", "module %s stopped, moved or failed during the call, which may have taken effect", module)
}

// canReportAsStatus reports whether a panic is an abort of the response that a status can still tell the client about.
func (c *moduleCall) canReportAsStatus(panicValue any) bool {
	err, _ := panicValue.(error)
	hasBegunPlainHTTP := c.begun && c.protocol == unframed
	return errors.Is(err, http.ErrAbortHandler) && !hasBegunPlainHTTP
}

// fail ends the call with an error of the gateway, in place of any status that the handler has set.
func (c *moduleCall) fail(r *http.Request, err error) {
	maps.DeleteFunc(c.Header(), func(name string, _ []string) bool {
		mayCarryStatus := strings.HasPrefix(name, "Grpc-") || strings.HasPrefix(name, "Trailer")
		return mayCarryStatus || strings.HasPrefix(name, holonHeaderPrefix) || name == "Content-Encoding"
	})
	if !c.begun || c.protocol == plainGRPC {
		web.WriteProblem(c.ResponseWriter, r, err)
		return
	}
	code := cmp.Or(abortCodes[status.CodeOf(err)], codes.Internal)
	web.SetGRPCStatus(c, uint32(code))
	_, _ = c.ResponseWriter.Write(c.protocol.formatEnd(code, status.From(err).Message)) // fails only if the client has disconnected
}

// abortCodes has the gRPC code of each error with which the gateway ends a running call.
var abortCodes = map[status.Code]codes.Code{
	status.Unavailable: codes.Unavailable, status.Canceled: codes.Canceled, status.DeadlineExceeded: codes.DeadlineExceeded,
	status.Unauthenticated: codes.Unauthenticated, status.PermissionDenied: codes.PermissionDenied, status.TooLarge: codes.ResourceExhausted,
}
