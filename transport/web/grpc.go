package web

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
)

const grpcType = "application/grpc"

// isGRPC reports whether a request is a gRPC call. Any client can make its request look like gRPC. So use the result only to choose
// the format of an error, never to lift a limit.
func isGRPC(r *http.Request) bool {
	return r.ProtoMajor == 2 && r.Method == http.MethodPost && hasGRPCType(r)
}

// hasGRPCType reports whether a request has gRPC's content type. It is false for gRPC-Web, which is plain HTTP.
func hasGRPCType(r *http.Request) bool {
	suffix, ok := strings.CutPrefix(r.Header.Get("Content-Type"), grpcType)
	return ok && (suffix == "" || suffix[0] == '+' || suffix[0] == ';')
}

// grpcResult is the outcome of a gRPC call. The HTTP status of such a call is always 200.
type grpcResult struct {
	// httpStatus is the HTTP status that corresponds to the call's gRPC code, for metrics and logs. It is 0 if the request is not a
	// gRPC call.
	httpStatus int16
	code       uint8
}

// grpcCodes has the name of each code and the HTTP status that google.rpc.Code gives for it.
var grpcCodes = [...]struct {
	name       string
	httpStatus int16
}{
	codes.OK: {"OK", 200}, codes.Canceled: {"CANCELLED", 499}, codes.Unknown: {"UNKNOWN", 500}, codes.InvalidArgument: {"INVALID_ARGUMENT", 400},
	codes.DeadlineExceeded: {"DEADLINE_EXCEEDED", 504}, codes.NotFound: {"NOT_FOUND", 404}, codes.AlreadyExists: {"ALREADY_EXISTS", 409},
	codes.PermissionDenied: {"PERMISSION_DENIED", 403}, codes.ResourceExhausted: {"RESOURCE_EXHAUSTED", 429},
	codes.FailedPrecondition: {"FAILED_PRECONDITION", 400}, codes.Aborted: {"ABORTED", 409}, codes.OutOfRange: {"OUT_OF_RANGE", 400},
	codes.Unimplemented: {"UNIMPLEMENTED", 501}, codes.Internal: {"INTERNAL", 500}, codes.Unavailable: {"UNAVAILABLE", 503},
	codes.DataLoss: {"DATA_LOSS", 500}, codes.Unauthenticated: {"UNAUTHENTICATED", 401},
}

// SetGRPCStatus reports the grpc-status with which an upstream has ended a call on a ProxyRoute. It returns the equivalent HTTP
// status, which metrics, traces and records then show.
//
// The same alerts and dashboards thus cover HTTP and gRPC. The cost is that metrics show UNKNOWN, INTERNAL and DATA_LOSS all as 500.
// Spans and the command `holon requests` distinguish them.
func SetGRPCStatus(w http.ResponseWriter, code uint32) (httpStatus int) {
	if code >= uint32(len(grpcCodes)) {
		code = uint32(codes.Unknown)
	}
	known := grpcCodes[code]
	state := requestStateOf(w)
	state.grpc = grpcResult{known.httpStatus, uint8(code)}
	if code != uint32(codes.OK) {
		state.journal.Fail(strings.ToLower(known.name))
		state.reason = "the service ended the call with grpc-status " + known.name // the upstream's message may contain personal data
	}
	return int(known.httpStatus)
}

// grpcCodeFor returns the gRPC code for the HTTP status of an error. gRPC clients retry only the code Unavailable by default. A
// request that would exceed the same limit again therefore gets another code.
func grpcCodeFor(httpStatus int) codes.Code {
	switch httpStatus {
	case http.StatusUnauthorized:
		return codes.Unauthenticated
	case http.StatusForbidden:
		return codes.PermissionDenied
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusUnsupportedMediaType, http.StatusNotImplemented:
		return codes.Unimplemented
	case http.StatusRequestTimeout, http.StatusGatewayTimeout:
		return codes.DeadlineExceeded
	case http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong, http.StatusTooManyRequests, http.StatusRequestHeaderFieldsTooLarge:
		return codes.ResourceExhausted
	case statusClientGone:
		return codes.Canceled
	case http.StatusBadGateway, http.StatusServiceUnavailable:
		return codes.Unavailable
	default:
		return codes.Internal
	}
}

// writeGRPC ends a gRPC call with the error p. The status goes into the headers if the response has not begun, and into the trailers
// otherwise.
func writeGRPC(w http.ResponseWriter, p *Problem) {
	code, prefix := grpcCodeFor(p.Status), ""
	if a := findWriter[*response](w); a != nil {
		a.state.grpc = grpcResult{int16(p.Status), uint8(code)}
		if a.status >= http.StatusOK {
			prefix = http.TrailerPrefix
		}
	}
	message := p.Detail
	if p.Hint != "" {
		message += " (" + p.Hint + ")"
	}
	h := w.Header()
	h.Set(prefix+"Grpc-Status", strconv.Itoa(int(code)))
	h.Set(prefix+"Grpc-Message", percentEncode(message))
	h.Set(prefix+"Holon-Code", p.Code)
	if after := p.header.Get("Retry-After"); after != "" {
		h.Set(prefix+"Retry-After", after)
		if seconds, err := strconv.Atoi(after); err == nil {
			h.Set(prefix+"Grpc-Retry-Pushback-Ms", strconv.Itoa(1000*seconds))
		}
	}
	if prefix == "" {
		h.Set("Content-Type", grpcType)
		h["Content-Length"] = nil
		w.WriteHeader(http.StatusOK)
	}
}

// percentEncode encodes text for the grpc-message header.
func percentEncode(text string) string {
	var b strings.Builder
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '%' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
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
	case r.Method == http.MethodPost && hasGRPCType(r):
		return refusal(http.StatusUnsupportedMediaType, "grpc_only", "takes gRPC calls, which need HTTP/2, and this one came by "+r.Proto,
			"have the proxy in front pass HTTP/2 on; without TLS, set gateway.http2: always")
	default:
		return refusal(http.StatusUnsupportedMediaType, "grpc_only", "takes only gRPC calls: POST by HTTP/2 with Content-Type "+grpcType,
			"use a gRPC client, such as grpcurl; gRPC-Web is not translated")
	}
}
