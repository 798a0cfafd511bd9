// Package tracedetail lets transport and storage add details to a request's trace that never leave the cluster: SQL statements,
// transactions, events, timers, the steps of flows, and bodies. Package cmd/internal/node/timeline keeps and shows the details.
//
// A detail is an ordinary span without children, which has the attribute [KindKey]. Details are recorded only in the traces of a
// provider that was passed to [Enable]. That provider's sampler keeps them from the exporter. A program's own provider never gets any.
//
// The enabled providers are a global list, so that a node which keeps no requests pays one atomic load for each possible detail.
package tracedetail

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// The attributes of a detail's span.
const (
	// KindKey marks a span as a detail. Its value is one of the kinds below.
	KindKey attribute.Key = "holon.detail"
	// SiteKey is the place in the program's own code that caused the detail.
	SiteKey attribute.Key = "holon.site"
	// ExchangeKey is an [HTTPExchange], as JSON.
	ExchangeKey attribute.Key = "holon.exchange"
	// EventKey is an event's ID.
	EventKey attribute.Key = "messaging.message.id"
	// TenantKey holds the tenant of a request, an event or a timer.
	TenantKey attribute.Key = "holon.tenant"
	// RemarkKey is a short text that is shown beside a detail's name.
	RemarkKey attribute.Key = "holon.remark"
	// FlowKey holds the name of a flow, on the span of that flow's job.
	FlowKey attribute.Key = "holon.flow"
)

// The kinds of details.
const (
	SQL         = "sql"
	Transaction = "transaction"
	Event       = "event"
	Timer       = "timer"
	Exchange    = "exchange"
	// Trial is the first run of a transaction's function under --strict, which is rolled back.
	Trial = "trial"
	// Step and Undo are one attempt in a flow. Wait is the moment at which a run begins or ends to wait, and Run that at which it ends or is
	// parked.
	Step = "step"
	Undo = "undo"
	Wait = "wait"
	Run  = "run"
)

// HTTPExchange is a finished HTTP request and its response. R is httpapi.Request, which this package cannot import.
type HTTPExchange[R any] struct {
	Record R `json:"record"`
	// Origin is the scheme and the host that the client has named, such as https://shop.example.com.
	Origin string `json:"origin,omitempty"`
	Query  string `json:"query,omitempty"`
	// HasToken is true if the request came with a token or an API key.
	HasToken bool `json:"has_token,omitempty"`
	Request  Body `json:"request"`
	Response Body `json:"response"`
}

// Body is the body of a request or a response. Text is empty if the body was not kept.
type Body struct {
	Type string `json:"type,omitempty"`
	Size int64  `json:"size"`
	Text string `json:"text,omitempty"`
}

// providers maps each enabled provider to whether it also exports spans to a collector. providerCount is the size of the map.
var (
	providers     sync.Map
	providerCount atomic.Int32
)

// Enable adds details to the traces of p, until Disable is called. exports is true if p also sends spans to a collector.
func Enable(p trace.TracerProvider, exports bool) {
	providers.Store(p, exports)
	providerCount.Add(1)
}

// Disable undoes Enable. It does nothing for any other provider.
func Disable(p trace.TracerProvider) {
	if _, found := providers.LoadAndDelete(p); found {
		providerCount.Add(-1)
	}
}

// AnyEnabled reports whether any node in this process keeps the details of its requests.
func AnyEnabled() bool { return providerCount.Load() > 0 }

// Enabled reports whether p keeps the details of requests. Such a provider records every span, also of a trace that is not sampled.
func Enabled(p trace.TracerProvider) bool {
	enabled, _ := findProvider(p)
	return enabled
}

// LocalOnly reports whether p keeps spans for the console, but has no collector.
func LocalOnly(p trace.TracerProvider) bool {
	enabled, exports := findProvider(p)
	return enabled && !exports
}

// findProvider compares p with each enabled provider. It cannot use p as a map key, because a program's own provider may not be hashable.
func findProvider(p trace.TracerProvider) (enabled, exports bool) {
	if AnyEnabled() {
		providers.Range(func(key, value any) bool {
			if key == p {
				enabled, exports = true, value.(bool)
			}
			return !enabled
		})
	}
	return enabled, exports
}

// DefaultProvider is the tracer provider of a node that keeps requests but has no collector. Unlike a provider with a collector, it
// gives way to a provider that a module supplies.
type DefaultProvider struct{ trace.TracerProvider }

// Wanted reports whether the trace of ctx keeps details.
func Wanted(ctx context.Context) bool {
	return AnyEnabled() && Enabled(trace.SpanFromContext(ctx).TracerProvider())
}

// Start begins a detail below the span of ctx, and notes which line of the program has caused it. Call it only if [Wanted] is true.
func Start(ctx context.Context, kind, name string) trace.Span {
	_, span := trace.SpanFromContext(ctx).TracerProvider().Tracer("holon/transport/tracedetail").Start(ctx, name,
		trace.WithAttributes(KindKey.String(kind), SiteKey.String(CallSite())))
	return span
}

// End ends a detail, which has failed if err is not nil. A detail that is never ended is not kept.
func End(span trace.Span, err error) {
	if err != nil {
		span.SetStatus(codes.Error, fmt.Sprint(err)) // unlike err.Error, Sprint does not panic on a nil pointer
	}
	span.End()
}

type causeKey struct{}

// AsCause returns the context for a log line that says why a request, a call or an event handler has failed. The line's attribute "err"
// is then shown with the request. So is the first line of the program's own code in "stack", in "at" or in the error's text.
func AsCause(ctx context.Context) context.Context { return context.WithValue(ctx, causeKey{}, true) }

// IsCause reports whether ctx comes from AsCause.
func IsCause(ctx context.Context) bool { return ctx.Value(causeKey{}) != nil }
