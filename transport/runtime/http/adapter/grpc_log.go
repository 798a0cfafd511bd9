package adapter

import (
	"context"
	"encoding/base64"
	"net/http"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"

	"holon/transport/runtime/causes"
	"holon/transport/runtime/tracedetail"
)

// logGRPCCause logs the cause of an internal error of a grpc-go method, which its client does not get. It must be called when the
// handler has returned.
func (h *moduleHandler) logGRPCCause(ctx context.Context, w *responseWriter, r *http.Request) {
	id := errorIDOf(w.inner.Header().Get(grpcDetailsTrailer))
	if id == "" {
		return
	}
	if err := causes.Take(id); err != nil {
		h.log.ErrorContext(tracedetail.AsCause(ctx), "request failed", w.withTenantAttr("method", r.URL.Path, "err", err, "error_id", id)...)
	}
}

// errorIDOf returns the ID that status.Error has put into the details of a gRPC status, or "" if there is none.
func errorIDOf(trailer string) string {
	encoded, err := base64.RawStdEncoding.DecodeString(trailer)
	var s statuspb.Status
	if err != nil || proto.Unmarshal(encoded, &s) != nil {
		return ""
	}
	for _, detail := range s.GetDetails() {
		var info errdetails.RequestInfo
		if detail.UnmarshalTo(&info) == nil {
			return info.GetRequestId()
		}
	}
	return ""
}
