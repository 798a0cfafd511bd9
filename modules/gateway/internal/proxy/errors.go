package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/textproto"
	"strings"
	"syscall"

	"holon/configs"
	"holon/modules/gateway/internal/proxy/internal/http1"
	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/check"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// errGatewayStopping ends streams when the gateway drains. Their clients can reconnect to another gateway.
var errGatewayStopping = errors.New("the gateway is stopping")

// errStopping is what the client learns of errGatewayStopping.
var errStopping = status.New(status.Unavailable, "stopping", "the gateway is stopping: make the call again")

// accessRevokedError ends a running request whose caller is no longer authorized.
type accessRevokedError struct{ error }

// accessRevokedCause returns the authorization error if ctx was canceled because the caller lost access during the request. Otherwise
// it returns nil.
func accessRevokedCause(ctx context.Context) error {
	if d, ok := errors.AsType[*accessRevokedError](context.Cause(ctx)); ok {
		return d.error
	}
	return nil
}

// clientError is a failure to read from the client or to write to it. It does not count against the upstream.
type clientError struct{ error }

func (e *clientError) Unwrap() error { return e.error }

// asClientError wraps err in a clientError, unless it is nil.
func asClientError(err error) error {
	if err == nil {
		return nil
	}
	return &clientError{err}
}

// noInstanceError means that no instance accepted the request. lastErr is the error of the last attempt, or nil if there was none.
type noInstanceError struct{ lastErr error }

func (e *noInstanceError) Error() string {
	if e.lastErr == nil {
		return "there is no instance"
	}
	return e.lastErr.Error()
}

func (e *noInstanceError) Unwrap() error { return e.lastErr }

// errServeLocally means that no remote instance is left to try. The forwarder then calls the module's http.Handler in this process.
var errServeLocally = errors.New("only the handler in this process is left to serve the request")

// refusedError means that an instance refused a request without processing it, so that another instance can safely be tried.
type refusedError struct{ reason string }

func (e refusedError) Error() string { return e.reason }

// errUpstreamFailed means that an instance responded with a server error, or that a local handler panicked.
var errUpstreamFailed = errors.New("the upstream responded with a server error")

// failureReporter turns the failures of a route's requests into error responses, which never contain an upstream's address or its
// response. It only chooses the error. Package web encodes and sends it, as it does for the routes of modules.
type failureReporter struct {
	route   *routes.CompiledRoute
	service *Service
	log     *slog.Logger
}

// write sends the error response for err. If the request's context has ended, its cause takes precedence over most errors.
func (fr *failureReporter) write(w http.ResponseWriter, r *http.Request, err error) {
	noInstance, isNoInstance := errors.AsType[*noInstanceError](err)
	switch cause := context.Cause(r.Context()); {
	case accessRevokedCause(r.Context()) != nil:
		web.WriteProblem(w, r, accessRevokedCause(r.Context()))
	case wrapsErrorType[*http.MaxBytesError](err):
		web.WriteProblem(w, r, fr.tooLargeError("the request body"))
	case httpapi.BodyTimedOut(r):
		httpapi.WriteBodyTimeout(w, r)
	case errors.Is(cause, errUpstreamTimeout), errors.Is(cause, context.DeadlineExceeded):
		web.WriteProblem(w, r, status.New(status.DeadlineExceeded, "upstream_timeout", "service %s did not answer within %s (%s): the request may have taken effect",
			fr.route.Name, fr.route.Timeout, fr.timeoutSettingName()))
	case errors.Is(cause, errGatewayStopping):
		web.WriteProblem(w, r, errStopping)
	case cause != nil: // the context decides: err may be the cancellation of an earlier request on the same connection
		web.WriteProblem(w, r, status.New(status.Canceled, "", "the client went away"))
	case wrapsErrorType[*clientError](err):
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the request body could not be read"))
	case isNoInstance && (noInstance.lastErr == nil || isRequestNotDeliveredError(noInstance.lastErr)):
		web.WriteProblem(w, r, fr.unavailableError(noInstance.lastErr))
	case errors.Is(err, errUnrequestedUpgrade):
		httpapi.WriteRefusal(w, r, http.StatusBadGateway, "bad_gateway", "service "+fr.route.Name+" changed to another protocol without a request for it")
	default:
		fr.log.DebugContext(r.Context(), "upstream failed", "route", fr.route.Name, "err", err)
		httpapi.WriteRefusal(w, r, http.StatusBadGateway, "bad_gateway", "service "+fr.route.Name+" "+fr.describeBadResponse(err)+": the request may have taken effect")
	}
}

// unavailableError returns the 503 for a request that reached no instance. lastErr is the error of the last attempt, or nil if there
// was no instance to try.
func (fr *failureReporter) unavailableError(lastErr error) error {
	detail := fr.service.noInstanceReason()
	switch {
	case wrapsErrorType[refusedError](lastErr):
		detail = connectFailureReason(lastErr)
	case lastErr != nil:
		detail = "none of its instances can be reached: " + connectFailureReason(lastErr)
	case fr.route.ToHandler && detail == reasonNoInstance:
		return status.New(status.Unavailable, "service_unavailable", "no node runs module %s", fr.route.Service).With(status.DetailRetryAfter, "1")
	case fr.route.Service != "" && detail == reasonNoInstance:
		detail += " (none is registered under the route's service)"
	}
	return status.New(status.Unavailable, "service_unavailable", "service %s is not available: %s", fr.route.Name, detail).
		With(status.DetailRetryAfter, "1")
}

// tooLargeError returns the error for a body or a message over the limit, with a hint that names the setting.
func (fr *failureReporter) tooLargeError(what string) error {
	setting := "max_body of route " + fr.route.Name
	if fr.route.Implicit {
		setting = "gateway.max_upload, or MaxBody of module " + fr.route.Service
	}
	return status.New(status.TooLarge, "", "%s is over %s", what, fr.route.MaxBody).With(status.DetailHint, "the limit is "+setting)
}

// reportTruncatedResponse handles a response that must be aborted halfway. It records a timeout if that was the cause, and flushes the
// partial response. Without the flush, the client would see a closed connection with no response, and would send the request again.
func (fr *failureReporter) reportTruncatedResponse(w *statusWriter, r *http.Request) {
	if errors.Is(context.Cause(r.Context()), errUpstreamTimeout) {
		httpapi.SetAbortReason(w, "upstream_timeout", fmt.Sprintf("service %s was silent for %s in the middle of its answer (%s)", fr.route.Name, fr.route.Timeout, fr.timeoutSettingName()))
	}
	if w.status >= http.StatusOK && r.ProtoAtLeast(1, 1) { // an HTTP/1.0 client could mistake the end of the connection for the end of the response
		_ = http.NewResponseController(w).Flush() // the client may have disconnected
	}
}

// timeoutSettingName names the setting that holds the route's timeout.
func (fr *failureReporter) timeoutSettingName() string {
	if fr.route.Implicit {
		return "gateway.request_timeout, or the module's own Timeout"
	}
	return "timeout of route " + fr.route.Name
}

// describeBadResponse explains a 502 to the client, with a phrase such as "sent a malformed response header". It never quotes err,
// which may contain the upstream's address or its bytes. It matches error texts, because net/http has no types for most of these
// errors.
func (fr *failureReporter) describeBadResponse(err error) string {
	text := err.Error()
	has := func(part string) bool { return strings.Contains(text, part) }
	switch {
	case errors.Is(err, http1.ErrHeaderTooLarge), has("response headers exceeded"), has("header list larger"):
		limit := configs.Bytes(maxResponseHeaderBytes)
		if fr.route.ToHandler {
			limit = maxNodeHeaderBytes
		}
		return fmt.Sprintf("sent response headers of over %s", limit)
	case has("too many transfer encodings"):
		return "sent Transfer-Encoding twice"
	case has("unsupported transfer encoding"):
		return "sent a Transfer-Encoding other than chunked"
	case has("bad Content-Length"), has("multiple Content-Length"), has("empty Content-Length"):
		return "sent an invalid Content-Length, or two that differ"
	case has(`malformed HTTP response "\x00\x00`), has(`malformed HTTP version "\x00\x00`):
		return "speaks only HTTP/2, as gRPC services do (set grpc: true for the route)"
	case has("readLoopPeekFailLocked: %!w(<nil>)"):
		return "sent bytes before it got the request, so it speaks no HTTP or only HTTP/2 (for gRPC, set grpc: true for the route)"
	case has(`malformed HTTP response "\x15\x03`):
		return "expects TLS (write its address with https)"
	case has("malformed HTTP"), errors.Is(err, errInvalidStatus):
		return "sent a response that is not HTTP"
	case wrapsErrorType[textproto.ProtocolError](err), has("bad trailer key"):
		return "sent a malformed response header"
	case has("remote error: tls: "):
		return "refused the TLS connection, as services do that require a client certificate"
	case has("invalid header field value"):
		return "cannot be told who the client is, because the token has a line break or another control character in a claim"
	}
	return "closed the connection before it answered"
}

// isRequestNotDeliveredError reports whether err proves that the upstream did not process the request: the dial or the TLS handshake
// failed, or the instance refused the request.
func isRequestNotDeliveredError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return wrapsErrorType[refusedError](err) || ok && op.Op == "dial" || check.TLSFailureReason(err) != ""
}

// connectFailureReason describes why an instance was not reached, without revealing its address.
func connectFailureReason(err error) string {
	var timeout interface{ Timeout() bool }
	refused, isRefused := errors.AsType[refusedError](err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case check.TLSFailureReason(err) != "":
		return check.TLSFailureReason(err)
	case isRefused:
		return refused.reason
	case errors.Is(err, check.ErrElsewhere):
		return check.ErrElsewhere.Error()
	case errors.Is(err, errOwnPort):
		return errOwnPort.Error()
	case errors.Is(err, errNoHTTP2):
		return errNoHTTP2.Error()
	case wrapsErrorType[*net.DNSError](err):
		return "its host name cannot be resolved"
	case errors.As(err, &timeout) && timeout.Timeout():
		return "connection attempt timed out"
	default:
		return "no connection"
	}
}

// wrapsErrorType reports whether err is an E or wraps one.
func wrapsErrorType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
