package timeline

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/tracedetail"
)

// SpanProcessor returns a processor that adds finished spans to the store. It returns nil if the node keeps no requests.
func (s *Store) SpanProcessor() sdk.SpanProcessor {
	if !s.keepsAll {
		return nil
	}
	return spanProcessor{s}
}

type spanProcessor struct{ store *Store }

func (spanProcessor) OnStart(context.Context, sdk.ReadWriteSpan) {}
func (spanProcessor) Shutdown(context.Context) error             { return nil }
func (spanProcessor) ForceFlush(context.Context) error           { return nil }

// kindByTracer gives the kind of step for the spans of each of holon's packages.
var kindByTracer = map[string]string{
	"holon/transport/web": admin.StepRequest, "holon/transport/rpc": admin.StepCall, "holon/transport/adapter": admin.StepHandler,
	"holon/modules/gateway": admin.StepProxy, "holon/transport/events": admin.StepAttempt,
}

// waitsPrefix begins the remark of an attempt that has returned events.RetryAfter. That error may be logged, but is no failure.
const waitsPrefix = "waits "

const trialRemark = "rolled back: --strict runs each transaction twice"

// OnEnd stores a span. It keeps only the attributes that it knows, because a library's attributes may hold anything.
func (p spanProcessor) OnEnd(s sdk.ReadOnlySpan) {
	attrs, traceID := s.Attributes(), s.SpanContext().TraceID().String()
	value := func(key attribute.Key) (found attribute.Value) {
		if i := slices.IndexFunc(attrs, func(a attribute.KeyValue) bool { return a.Key == key }); i >= 0 {
			found = attrs[i].Value
		}
		return found
	}
	span := Span{ID: s.SpanContext().SpanID().String(), Parent: s.Parent().SpanID().String(), Began: s.StartTime(), TimelineStep: admin.TimelineStep{
		Kind: cmp.Or(value(tracedetail.KindKey).AsString(), kindByTracer[s.InstrumentationScope().Name], admin.StepSpan),
		Name: truncate(s.Name()), Took: s.EndTime().Sub(s.StartTime()), Site: value(tracedetail.SiteKey).AsString(),
		Key: redactText(value("holon.key").AsString()), Tenant: value(tracedetail.TenantKey).AsString(), Parked: value("holon.parked").AsBool(),
	}, Replayed: value("holon.replayed").AsBool()}
	if value("holon.again").AsBool() {
		span.Remark = "skipped as a duplicate"
	} else if value("holon.rolled_back").AsBool() {
		span.Remark = "rolled back with other events"
	}
	if s.Status().Code == codes.Error {
		span.Failure = redactText(cmp.Or(s.Status().Description, value("error.type").AsString(), "failed"))
		if code := value("http.response.status_code").AsInt64(); code >= http.StatusInternalServerError {
			span.Failure = "status " + strconv.FormatInt(code, 10)
		}
	}
	switch span.Kind {
	case tracedetail.Exchange:
		var x admin.KeptExchange
		if json.Unmarshal([]byte(value(tracedetail.ExchangeKey).AsString()), &x) == nil { // OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT may cut it
			p.store.addExchange(traceID, redactExchange(x))
		}
		return
	case tracedetail.Transaction:
		span.Name = "transaction of " + span.Name
		if span.Failure != "" {
			span.Failure = "rolled back" // the error is often a business rule's, with a customer's data
		}
	case tracedetail.SQL:
		span.Folded = value("holon.own").AsBool() && span.Failure == "" && span.Took < slowSpan
	case tracedetail.Trial:
		span.Remark, span.Site = trialRemark, ""
	case tracedetail.Step, tracedetail.Undo, tracedetail.Wait, tracedetail.Run: // the name of a step in a loop has its item
		span.Name, span.Remark = redactText(s.Name()), value(tracedetail.RemarkKey).AsString()
	case tracedetail.Timer:
		span.Remark = "due in " + value("holon.delay").AsString()
	case tracedetail.Event:
		span.Event = value(tracedetail.EventKey).AsString()
	case admin.StepAttempt:
		span.Name = value("holon.subscriber").AsString() + " handles " + value("messaging.destination.name").AsString()
		span.Event, span.Flow = value(tracedetail.EventKey).AsString(), value(tracedetail.FlowKey).AsString()
		if value("holon.running").AsBool() {
			span.Remark = "the job goes on"
		} else if pause := value("holon.snoozed").AsString(); pause != "" {
			span.Remark = waitsPrefix + pause
		}
	case admin.StepSpan: // holon's own spans have no data in their names
		span.Name = redactText(s.Name())
	case admin.StepCall:
		span.Remote = s.SpanKind() == trace.SpanKindClient
	}
	p.store.addSpan(traceID, span)
}
