package eventlog_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tracedetail"
)

func TestEachHandlerOfABatchHasTheTrialInItsTrace(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
	tracedetail.Enable(provider, false)
	defer tracedetail.Disable(provider)
	p := storagetest.Params(t.TempDir())
	p.Twice = true
	m := moduleWith(t, p)
	require.NoError(t, m.db.Open(t.Context()))
	defer func() { require.NoError(t, m.db.Close(t.Context())) }()

	var effects []*model.Effect
	var handlers, trialParents []trace.SpanID
	for _, id := range []string{"a", "b"} {
		ctx, span := provider.Tracer("test").Start(t.Context(), "handler")
		handlers = append(handlers, span.SpanContext().SpanID())
		effects = append(effects, &model.Effect{
			Receipt: model.Receipt{Subscriber: mailer, Event: id}, Context: ctx, Run: func(context.Context) error { return nil },
		})
	}
	require.NoError(t, m.HandleBatch(effects[0].Context, effects))
	for _, s := range spans.Ended() {
		if s.Name() == "trial run" {
			trialParents = append(trialParents, s.Parent().SpanID())
		}
	}
	require.ElementsMatch(t, handlers, trialParents)
}
