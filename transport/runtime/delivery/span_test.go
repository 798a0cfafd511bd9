package delivery_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// traced runs a fixture whose consumer records spans.
func traced(t *testing.T, handle func(context.Context, sale) error) (*fixture, *sdk.TracerProvider, *tracetest.InMemoryExporter) {
	t.Helper()
	out := tracetest.NewInMemoryExporter()
	provider := sdk.NewTracerProvider(sdk.WithSyncer(out))
	h := newFixture(t)
	h.tracer = provider
	if handle != nil {
		h.handle = handle
	}
	h.run(t)
	return h, provider, out
}

// spanAttributes returns the attributes of a span, by name.
func spanAttributes(s tracetest.SpanStub) map[string]any {
	out := make(map[string]any)
	for _, a := range s.Attributes {
		out[string(a.Key)] = a.Value.AsInterface()
	}
	return out
}

// The handler's span is a child of the request's, and events that the handler publishes continue from it.
func TestSpan(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, provider, out := traced(t, nil)
		ctx, request := provider.Tracer("test").Start(t.Context(), "POST /orders")
		defer request.End()
		require.NoError(t, h.publish(ctx, sold, sale{Key: "a", Version: 1}))
		advance(saveTime)
		spans := out.GetSpans()
		require.Len(t, spans, 1)
		span := spans[0]
		require.Equal(t, "process till.ledger", span.Name)
		require.Equal(t, trace.SpanKindConsumer, span.SpanKind)
		require.Equal(t, request.SpanContext().TraceID(), span.SpanContext.TraceID())
		require.Equal(t, request.SpanContext().SpanID(), span.Parent.SpanID())
		require.Equal(t, codes.Unset, span.Status.Code)
		require.Equal(t, map[string]any{
			"messaging.system": "holon", "messaging.destination.name": "shop.sold", "messaging.message.id": h.sales(t)[0].ID,
			"holon.subscriber": "till.ledger", "holon.key": "a", "holon.again": false,
		}, spanAttributes(span))
		require.Contains(t, h.postings(t)[0].Trace, span.SpanContext.SpanID().String())
	})
}

// The span of a failure has the error's name, but not its private details.
func TestSpanOfARefusal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, _, out := traced(t, func(context.Context, sale) error { return status.New(status.Conflict, "closed", "ask Ada Lovelace") })
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		span := out.GetSpans()[0]
		require.False(t, span.Parent.IsValid(), "no request has announced it")
		require.Equal(t, sdk.Status{Code: codes.Error, Description: "closed"}, span.Status)
		require.NotContains(t, span.Attributes, attribute.Bool("holon.again", false))
	})
}

// The span of a duplicate delivery marks it as one.
func TestSpanOfADuplicate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, _, out := traced(t, nil)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		m := model.ToMessage(&h.sales(t)[0], "")
		m.SetContext(t.Context())
		require.NoError(t, h.local.Publish(ledger.Name, m))
		require.Equal(t, true, spanAttributes(out.GetSpans()[1])["holon.again"])
	})
}

// A trace that is not sampled gets no span.
func TestNoSpan(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, _, out := traced(t, nil)
		unsampled := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}})
		require.NoError(t, h.publish(trace.ContextWithSpanContext(t.Context(), unsampled), sold, sale{Key: "a", Version: 1}))
		advance(saveTime)
		h.requireOrder(t, 1)
		require.Empty(t, out.GetSpans())
	})
}
