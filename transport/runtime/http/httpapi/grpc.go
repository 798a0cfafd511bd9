package httpapi

import (
	"maps"
	"net/http"
	"strconv"
	"strings"

	rpccode "google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"

	"holon/transport/runtime/http/grpcwire"
	"holon/transport/status"
)

// isGRPC reports whether a request is a call by gRPC itself, and not by gRPC-Web or Connect.
func isGRPC(r *http.Request) bool { return r.ProtoMajor == 2 && isGRPCPost(r) }

// isGRPCPost is like isGRPC, for any version of HTTP.
func isGRPCPost(r *http.Request) bool {
	return r.Method == http.MethodPost && grpcwire.ProtocolOf(r.Header) == grpcwire.GRPC
}

// grpcResult is the outcome of a gRPC call. The HTTP status of such a call is always 200.
type grpcResult struct {
	// httpStatus is the HTTP status that corresponds to the call's gRPC code, for metrics and logs. It is 0 if the request is not a
	// gRPC call.
	httpStatus int16
	code       uint8
}

// SetGRPCStatus reports the grpc-status with which an upstream has ended a call on a ProxyRoute. It returns the equivalent HTTP
// status, which metrics, traces and records then show.
//
// The same alerts and dashboards thus cover HTTP and gRPC. The cost is that metrics show UNKNOWN, INTERNAL and DATA_LOSS all as 500.
// Spans and the command `holon requests` distinguish them.
func SetGRPCStatus(w http.ResponseWriter, code uint32) (httpStatus int) {
	known := grpcwire.Known(codes.Code(code))
	httpStatus = grpcwire.HTTPStatus(known)
	state := requestStateOf(w)
	state.grpc = grpcResult{int16(httpStatus), uint8(known)}
	if known != codes.OK {
		name := rpccode.Code(known).String()
		state.journal.Fail(strings.ToLower(name))
		state.reason = "the service ended the call with grpc-status " + name // the upstream's message may contain personal data
	}
	return httpStatus
}

// refusalCodes has the class of each HTTP status that says how a request has failed as HTTP, before any method has seen it.
var refusalCodes = map[int]status.Code{
	http.StatusBadRequest:                  status.Internal, // as gRPC prescribes for a call that cannot be parsed
	http.StatusNotFound:                    status.Unimplemented,
	http.StatusMethodNotAllowed:            status.Unimplemented,
	http.StatusUnsupportedMediaType:        status.Unimplemented,
	http.StatusHTTPVersionNotSupported:     status.Unimplemented,
	http.StatusRequestTimeout:              status.DeadlineExceeded,
	http.StatusRequestURITooLong:           status.TooLarge,
	http.StatusRequestHeaderFieldsTooLarge: status.TooLarge,
	http.StatusBadGateway:                  status.Unavailable,
}

// grpcCodeOf returns the gRPC code of an error response.
func grpcCodeOf(p *Problem) codes.Code {
	isMissingResource := p.Status == http.StatusNotFound && p.cause != nil && p.Code != "no_route"
	if code, ok := refusalCodes[p.Status]; ok && !isMissingResource {
		return code.GRPC()
	}
	return status.FromHTTP(p.Status).GRPC()
}

// writeCallError ends a call by gRPC, gRPC-Web or Connect with the error p, before or after its response has begun.
func writeCallError(w http.ResponseWriter, r *http.Request, p *Problem) {
	e := grpcwire.Error{Code: grpcCodeOf(p), Message: p.Detail, Metadata: http.Header{"Holon-Code": {p.Code}}}
	if p.Hint != "" {
		e.Message += " (" + p.Hint + ")"
	}
	maps.Copy(e.Metadata, p.header)
	if seconds, err := strconv.Atoi(p.header.Get("Retry-After")); err == nil && isGRPC(r) {
		e.Metadata.Set("Grpc-Retry-Pushback-Ms", strconv.Itoa(1000*seconds))
	}
	if resp := findWriter[*response](w); resp != nil {
		resp.state.grpc = grpcResult{int16(p.Status), uint8(e.Code)}
	}
	if hasBegun(w) {
		e.WriteEnd(w)
		return
	}
	e.Write(w, r)
}

// hasBegun reports whether the final headers of a response have been written.
func hasBegun(w http.ResponseWriter) bool {
	resp := findWriter[*response](w)
	return resp != nil && resp.status >= http.StatusOK
}

// hasBegunMessages reports whether a response has begun in a protocol of calls, whatever its request looked like.
func hasBegunMessages(w http.ResponseWriter) bool {
	return hasBegun(w) && grpcwire.ProtocolOf(w.Header()) != grpcwire.Unframed
}

// checkProtocol returns an error response if the request and the route disagree on whether to use gRPC, and nil otherwise.
func (p *ProxyRoute) checkProtocol(r *http.Request, isCall bool) *Problem {
	refusal := func(httpStatus int, code, detail, hint string) *Problem {
		problem := newProblem(r.Context(), httpStatus, "route "+p.Name+" "+detail)
		problem.Code, problem.Hint = code, hint
		return problem
	}
	switch {
	case isGRPC(r) == p.GRPC, isCall:
		return nil
	case p.Module:
		return refusal(http.StatusUnsupportedMediaType, "no_grpc", "goes to a module, which takes no gRPC calls of this service", "list the service in GRPC of the module's handler")
	case !p.GRPC:
		return refusal(http.StatusUnsupportedMediaType, "no_grpc", "takes no gRPC calls", "set grpc: true for the route")
	case isGRPCPost(r):
		return refusal(http.StatusUnsupportedMediaType, "grpc_only", "takes gRPC calls, which need HTTP/2, and this one came by "+r.Proto,
			"have the proxy in front pass HTTP/2 on; without TLS, set gateway.http2: always")
	default:
		return refusal(http.StatusUnsupportedMediaType, "grpc_only", "takes only gRPC calls: POST by HTTP/2 with Content-Type "+string(grpcwire.GRPC),
			"use a gRPC client, such as grpcurl; gRPC-Web is not translated")
	}
}
