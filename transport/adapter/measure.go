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

// headerMeasured in a request asks for headerReport in the response: the handler's time and calls up to then, in base64. The report takes this
// way within one process too, so a tree does not depend on where the handler runs.
const (
	headerMeasured = HeaderPrefix + "Measured"
	headerReport   = HeaderPrefix + "Report"
)

// Measure records a request to a module's handler as a call, if the request's journal is measured. It is for the gateway, which calls end
// when the response begins, or without a header when the handler gave none. Only the first call of end counts.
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
		report, _ := base64.StdEncoding.DecodeString(response.Get(headerReport)) // Read refuses a part of one
		calltree.ApplyReport(&b, report)
		b.Unseen = b.Unseen && httpStatus != http.StatusSwitchingProtocols // a handler that takes the connection writes no header of ours
		if remote {
			b.Place = "remote"
		} else {
			b.Served = b.Took
		}
		journal.Add(started, b)
	}
}

// startMeasuring returns the context for the handler of a request that asks for a report.
func (w *responseWriter) startMeasuring(ctx context.Context, request http.Header) context.Context {
	if mode := request.Get(headerMeasured); mode != "" {
		delete(request, headerMeasured)
		ctx, w.measurement = calltree.Begin(ctx, time.Now(), mode == "brief")
	}
	return ctx
}

// addReportHeader adds the report to a response that is about to begin, if the request is measured.
func (w *responseWriter) addReportHeader() {
	if report := w.measurement.Report(); report != nil {
		w.Header().Set(headerReport, base64.StdEncoding.EncodeToString(report))
	}
}
