package adapter

import (
	"context"
	"encoding/base64"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/internal/calltree"
)

// If a request has headerMeasured, the response gets headerReport. That header holds the handler's time and calls up to the start of
// the response, in base64. The headers are used within one process too, so that a call tree does not depend on where the handler runs.
const (
	headerMeasured = HeaderPrefix + "Measured"
	headerReport   = HeaderPrefix + "Report"
)

// Measure records a request to a module's handler as a call in the request's journal, if that journal is measured. The gateway calls
// end when the response begins. If there was no response, it calls end with status 0 and no header. Only the first call of end has an
// effect.
func Measure(r *http.Request, module string) (end func(remote bool, httpStatus int, response http.Header)) {
	journal := contract.JournalOf(r.Context())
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
		b := contract.Branch{
			Call:        contract.Call{Method: module + ".http", Place: "local", Took: time.Since(started), Code: "ok", Caller: contract.Gateway},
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

// startMeasuring starts to record the handler's calls if the request has headerMeasured. It returns the context for the handler.
func (w *responseWriter) startMeasuring(ctx context.Context, request http.Header) context.Context {
	if mode := request.Get(headerMeasured); mode != "" {
		delete(request, headerMeasured)
		ctx, w.measurement = calltree.Begin(ctx, time.Now(), mode == "brief")
	}
	return ctx
}

// addReportHeader adds headerReport to the response if the request is measured. It is called just before the headers are sent.
func (w *responseWriter) addReportHeader() {
	if report := w.measurement.Report(); report != nil {
		w.Header().Set(headerReport, base64.StdEncoding.EncodeToString(report))
	}
}
