package adapter

import (
	"context"
	"encoding/base64"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/calltree"
)

// These headers let a gateway trace which calls to modules an HTTP handler makes. The gateway sets headerMeasured in the request. The
// response then has headerReport, with the handler's duration and calls up to the start of the response, in base64.
//
// The headers are used within one process too, so that the result does not depend on where the handler runs.
const (
	headerMeasured = HeaderPrefix + "Measured"
	headerReport   = HeaderPrefix + "Report"
)

// RecordCall records that the gateway passes r to a module's http.Handler, as one entry in the trace of r's calls. It does nothing
// unless nested calls are being recorded; see callctx.Journal.Measured.
//
// The gateway calls the returned function, end, when the response begins. If there was no response, the gateway passes status 0 and no
// header. Only the first call of end has an effect.
func RecordCall(r *http.Request, module string) (end func(remote bool, httpStatus int, response http.Header)) {
	journal := callctx.JournalOf(r.Context())
	if !journal.Measured() {
		return func(bool, int, http.Header) {}
	}
	r.Header.Set(headerMeasured, "full")
	if calltree.IsBrief(r.Context()) {
		r.Header.Set(headerMeasured, "brief")
	}
	started := time.Now()
	var ended atomic.Bool
	return func(remote bool, httpStatus int, response http.Header) {
		if ended.Swap(true) {
			return
		}
		b := callctx.Branch{
			Call:        callctx.Call{Method: module + ".http", Place: "local", Took: time.Since(started), Code: "ok", Caller: string(contract.Gateway)},
			Unavailable: httpStatus >= http.StatusBadGateway && httpStatus <= http.StatusGatewayTimeout,
		}
		switch {
		case httpStatus == 0:
			b.Code = "aborted"
		case httpStatus >= http.StatusBadRequest:
			b.Code = "http_" + strconv.Itoa(httpStatus)
		}
		report, _ := base64.StdEncoding.DecodeString(response.Get(headerReport)) // ApplyReport rejects a truncated report
		calltree.ApplyReport(&b, report)
		b.Unseen = b.Unseen && httpStatus != http.StatusSwitchingProtocols // a hijacking handler sends no report
		if remote {
			b.Place = "remote"
		} else {
			b.Served = b.Took
		}
		journal.Add(started, b)
	}
}

// startRecordingCalls starts to record the handler's calls to modules, if the gateway has requested that with headerMeasured. It returns
// the context for the handler.
func (w *responseWriter) startRecordingCalls(ctx context.Context, request http.Header) context.Context {
	if mode := request.Get(headerMeasured); mode != "" {
		delete(request, headerMeasured)
		ctx, w.measurement = calltree.StartRecording(ctx, time.Now(), mode == "brief")
	}
	return ctx
}

// addCallReportHeader reports the handler's duration and calls to the gateway in a response header, if the gateway has requested that. It
// is called just before the headers are sent.
func (w *responseWriter) addCallReportHeader() {
	if report := w.measurement.Report(); report != nil {
		w.Header().Set(headerReport, base64.StdEncoding.EncodeToString(report))
	}
}
