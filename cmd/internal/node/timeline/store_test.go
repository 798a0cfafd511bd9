package timeline

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/tracedetail"
)

func spanOf(kind, name, failure string) Span {
	return Span{TimelineStep: admin.TimelineStep{Kind: kind, Name: name, Failure: failure}}
}

func TestOrdinaryTracesDoNotEvictFailedOrViewedTraces(t *testing.T) {
	t.Parallel()
	s := NewStore(3)
	s.addSpan("failed", spanOf(admin.StepCall, "a", "internal"))
	s.addSpan("viewed", spanOf(admin.StepCall, "a", ""))
	for i := range 10 {
		s.addSpan(fmt.Sprint(i), spanOf(admin.StepCall, "a", ""))
		require.Len(t, s.Part("viewed", "n", false).Spans, 1)
	}
	require.Len(t, s.Part("failed", "n", false).Spans, 1)
	require.Empty(t, s.Part("7", "n", false).Spans)
	require.Len(t, s.traces, 4)
}

func TestMemoryIsBounded(t *testing.T) {
	t.Parallel()
	s, statement := NewStore(10_000), spanOf(tracedetail.SQL, strings.Repeat("x", maxTextBytes), "")
	for i := range 200 {
		for range 100 {
			s.addSpan(fmt.Sprint(i), statement)
		}
		s.addSpan(fmt.Sprint(i), spanOf(admin.StepCall, "the call around the statements", ""))
	}
	require.LessOrEqual(t, s.ordinary.bytes, maxListBytes)
	require.Less(t, len(s.traces), 200)
	last := s.Part("199", "n", false)
	require.Equal(t, 101, len(last.Spans)+last.Dropped)
	require.Positive(t, last.Dropped)
	require.Equal(t, admin.StepCall, last.Spans[len(last.Spans)-1].Kind)
}

func TestEndlessTimersLeaveRoomForRequests(t *testing.T) {
	t.Parallel()
	s, tick := NewStore(500), spanOf(admin.StepAttempt, strings.Repeat("x", maxTextBytes), "")
	s.addSpan("request", spanOf(admin.StepRequest, "GET /", ""))
	for i := range 100 {
		id := fmt.Sprint(i)
		s.addSpan(id, spanOf(tracedetail.Timer, "the first timer", ""))
		s.traces[id].lateFrom = time.Time{}
		for range 130 {
			s.addSpan(id, tick)
		}
	}
	require.Len(t, s.Part("request", "n", false).Spans, 1)

	for range 1000 {
		s.addSpan("0", spanOf(admin.StepAttempt, "a late failure", "internal"))
	}
	spans := s.Part("0", "n", false).Spans
	require.Equal(t, "the first timer", spans[0].Name)
	require.Equal(t, "a late failure", spans[len(spans)-1].Name)
	require.InDelta(t, 2*maxLateBytes, s.traces["0"].bytes, maxTextBytes)
}

func TestOnlyEventKeysAreShownInLogLines(t *testing.T) {
	t.Parallel()
	s, traceID := NewStore(1), trace.TraceID{1}
	ctx := trace.ContextWithSpanContext(t.Context(), trace.SpanContext{}.WithTraceID(traceID).WithSpanID(trace.SpanID{1}))
	log := slog.New(s.LogHandler(slog.NewTextHandler(new(strings.Builder), nil)))
	log.InfoContext(ctx, "failed", "subscriber", "cart.jobs", "event", "1", "key", "order-7")
	log.InfoContext(ctx, "rotated", "event", "1", "key", "hunter2")
	spans := s.Part(traceID.String(), "n", true).Spans
	require.Equal(t, "failed subscriber=cart.jobs event=1 key=order-7", spans[0].Name)
	require.Equal(t, "rotated event=1 key=***", spans[1].Name)
}

func TestLogLines(t *testing.T) {
	t.Parallel()
	traceID := trace.TraceID{1}
	ctx := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: traceID, SpanID: trace.SpanID{1}}))
	logTo := func(s *Store) *Store {
		log := slog.New(s.LogHandler(slog.NewTextHandler(new(strings.Builder), nil))).With("module", "shop")
		log.WithGroup("form").InfoContext(ctx, "signed in", "password", "x", "uri", "/cb?code=1&n=2", "user", struct{ Name, Token string }{"Ada", "x"})
		log.ErrorContext(tracedetail.AsCause(ctx), "request failed", "err", errors.New("no disk"), "at", "shop.go:7")
		log.Error("a line without a trace")
		return s
	}
	s := logTo(NewStore(1))
	private, public := s.Part(traceID.String(), "n", true), s.Part(traceID.String(), "n", false)
	require.Len(t, private.Spans, 2)
	require.Equal(t, `signed in module=shop form.password=*** form.uri=/cb?code=***&n=2 form.user={"Name":"Ada","Token":"***"}`, private.Spans[0].Name)
	require.Empty(t, public.Spans)
	require.True(t, public.Withheld)

	off := logTo(NewStore(0)).Part(traceID.String(), "n", true)
	require.Empty(t, off.Spans)
	require.Len(t, off.Causes, 1)
	require.Equal(t, []string{"n", "shop", "no disk", "shop.go:7"}, []string{off.Causes[0].Node, off.Causes[0].In, off.Causes[0].Error, off.Causes[0].Site})
}
