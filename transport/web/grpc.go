package web

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
)

const grpcType = "application/grpc"

// isGRPC reports whether a request is a gRPC call. It decides only how the request is refused: a client can claim it of any.
func isGRPC(r *http.Request) bool {
	return r.ProtoMajor == 2 && r.Method == http.MethodPost && hasGRPCType(r)
}

// hasGRPCType is false for gRPC-Web, which is plain HTTP.
func hasGRPCType(r *http.Request) bool {
	suffix, ok := strings.CutPrefix(r.Header.Get("Content-Type"), grpcType)
	return ok && (suffix == "" || suffix[0] == '+' || suffix[0] == ';')
}

// grpcResult is how a gRPC call has ended. Its response has status 200 in any case.
type grpcResult struct {
	// httpStatus stands for the code in metrics and records. It is 0 for other requests.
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

// SetGRPCStatus says with which grpc-status a service has ended the call of a passage. Metrics, traces and records then show the HTTP status
// that stands for the code, which SetGRPCStatus returns.
func SetGRPCStatus(w http.ResponseWriter, code uint32) (httpStatus int) {
	if code >= uint32(len(grpcCodes)) {
		code = uint32(codes.Unknown)
	}
	known := grpcCodes[code]
	v := stateOf(w)
	v.grpc = grpcResult{known.httpStatus, uint8(code)}
	if code != uint32(codes.OK) {
		v.journal.Fail(strings.ToLower(known.name))
		v.reason = "the service ended the call with grpc-status " + known.name // its message could be about persons
	}
	return int(known.httpStatus)
}

// grpcCodeFor is the code of a refusal. Clients retry only Unavailable by default, so a limit that a retry would meet again is not that.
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

// writeGRPC ends a call with a problem: in the headers if the response has not begun, else in the trailers.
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

// percentEncode writes text as grpc-message has it.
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

// checkProtocol refuses a gRPC call to a passage that is not for gRPC, and any other request to one that is. It returns nil for the rest.
func (p *ProxyRoute) checkProtocol(r *http.Request) *Problem {
	refusal := func(httpStatus int, code, detail, hint string) *Problem {
		problem := newProblem(r.Context(), httpStatus, "route "+p.Name+" "+detail)
		problem.Code, problem.Hint = code, hint
		return problem
	}
	switch {
	case isGRPC(r) == p.GRPC:
		return nil
	case p.Module:
		return refusal(http.StatusUnsupportedMediaType, "no_grpc", "goes to a module, which takes no gRPC calls", "run the gRPC server as a service, behind a route with grpc: true")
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
