package timeline

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/tracedetail"
)

// timedSpan returns a span whose name is its ID. Times are in milliseconds.
func timedSpan(node, kind, id, parent string, start, took time.Duration) Span {
	return Span{ID: id, Parent: parent, Began: time.Unix(0, 0).Add(start * time.Millisecond),
		TimelineStep: admin.TimelineStep{Kind: kind, Name: id, Node: node, Took: took * time.Millisecond}}
}

func TestAssemble(t *testing.T) {
	t.Parallel()
	const skew = 5000 // the clock of node b is ahead
	call, lostCall := timedSpan("a", admin.StepCall, "call", "request", 10, 50), timedSpan("a", admin.StepCall, "lost", "request", 60, 5)
	call.Remote, lostCall.Remote = true, true
	statement := timedSpan("b", tracedetail.SQL, "statement", "served", skew+20, 30)
	statement.Failure, statement.Site = "no such table", "store.go:7"
	_, result := Assemble([]Part{
		{Spans: []Span{call, lostCall, timedSpan("a", admin.StepRequest, "request", "client", 0, 70), timedSpan("a", admin.StepAttempt, "attempt", "served", 60_000, 10)},
			Causes: []admin.FailureCause{{Span: "attempt", Error: "locked"}}},
		{Spans: []Span{statement, timedSpan("b", tracedetail.Transaction, "transaction", "served", skew+18, 34), timedSpan("b", admin.StepCall, "served", "call", skew+15, 40)},
			Causes: []admin.FailureCause{{Span: "served", Error: "save: no such table"}}},
	})
	var rows []string
	for _, s := range result.Steps {
		rows = append(rows, fmt.Sprintf("%d %s@%s %v %.2f-%.2f %t [%s|%s|%s]", s.Depth, s.Name, s.Node, s.Start, s.From, s.To, s.Longest, s.Remark, s.Failure, s.Site))
	}
	require.Equal(t, []string{
		"0 request@a 0s 0.00-0.78 false [||]",
		"1 call@b 10ms 0.11-0.67 false [|save: no such table|store.go:7]",
		"2 transaction@b 18ms 0.20-0.58 false [||]",
		"3 statement@b 20ms 0.22-0.56 true [|no such table|store.go:7]",
		"1 lost@ 60ms 0.67-0.72 false [the other node does not keep its part||]",
		"0 attempt@a 1m0s 0.89-1.00 false [attempt 1|locked|]",
	}, rows)
	require.Equal(t, []admin.FailureCause{{Span: "served", Error: "save: no such table", Site: "store.go:7"}}, result.Causes)
}

func TestOutcomesOfSpans(t *testing.T) {
	t.Parallel()
	store, now := NewStore(1), time.Now()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(store.SpanProcessor()))
	record := func(ctx context.Context, pkg, name, failure string, attrs ...attribute.KeyValue) context.Context {
		now = now.Add(time.Minute)
		ctx, span := provider.Tracer("holon/transport/"+pkg).Start(ctx, name, trace.WithAttributes(attrs...), trace.WithTimestamp(now))
		if failure != "" {
			span.SetStatus(codes.Error, failure)
		}
		span.End(trace.WithTimestamp(now))
		return ctx
	}
	transaction, statement := tracedetail.KindKey.String(tracedetail.Transaction), tracedetail.KindKey.String(tracedetail.SQL)
	request := record(t.Context(), "web", "POST /", "", attribute.Bool("holon.replayed", true))
	record(record(request, "tracedetail", "cart", "not unique", transaction), "tracedetail", "INSERT", "not unique", statement)
	record(request, "tracedetail", "SELECT", "", statement, attribute.Bool("holon.own", true))
	record(request, "tracedetail", "SELECT", "no disk", statement, attribute.Bool("holon.own", true))
	snoozed := trace.SpanContextFromContext(record(request, "events", "process", "", attribute.String("holon.snoozed", "1m0s")))
	store.addCause(snoozed.TraceID().String(), admin.FailureCause{Span: snoozed.SpanID().String(), Error: "not yet"})
	record(record(request, "events", "process", "internal"), "rpc", "bank.refund", "internal")
	record(record(request, "events", "process", "invalid", attribute.Bool("holon.parked", true)), "tracedetail", "cart", "no", transaction)

	_, result := Assemble([]Part{store.Part(trace.SpanContextFromContext(request).TraceID().String(), "n", true)})
	var outcomes []admin.TimelineStep
	for _, s := range result.Steps[1:] {
		outcomes = append(outcomes,
			admin.TimelineStep{Kind: s.Kind, Remark: s.Remark, Failure: s.Failure, Parked: s.Parked, Folded: s.Folded})
	}
	require.Equal(t, []admin.TimelineStep{
		{Kind: "transaction", Remark: "a repeat: the stored reply is returned"},
		{Kind: "sql", Remark: "not unique"},
		{Kind: "sql", Folded: true},
		{Kind: "sql", Failure: "no disk"},
		{Kind: "attempt", Remark: "waits 1m0s"},
		{Kind: "attempt", Remark: "attempt 1, in which bank.refund failed", Failure: "internal"},
		{Kind: "call", Failure: "internal"},
		{Kind: "attempt", Remark: "attempt 2", Failure: "invalid", Parked: true},
		{Kind: "transaction", Failure: "rolled back"},
	}, outcomes)
}

func TestTrialRunsAndStepsOfFlows(t *testing.T) {
	t.Parallel()
	span := func(kind, id, parent string, start, took time.Duration) Span {
		s := timedSpan("a", kind, id, parent, start, took)
		s.Folded = strings.HasPrefix(id, "own")
		return s
	}
	job, poll := span(admin.StepAttempt, "job", "request", 100, 50), span(admin.StepAttempt, "poll", "request", 200, 1)
	job.Flow, job.Failure, poll.Name = "trip.book", "unavailable", job.Name
	call := span(admin.StepCall, "bank.pay", "job", 121, 5)
	call.Failure = "unavailable"
	_, result := Assemble([]Part{{Spans: []Span{
		span(admin.StepRequest, "request", "client", 0, 50),
		span(tracedetail.Transaction, "write", "request", 1, 48),
		span(tracedetail.Trial, "trial", "request", 2, 36),
		span(tracedetail.SQL, "first insert", "request", 3, 30),
		span(admin.StepSpan, "span", "request", 34, 3),
		span(admin.StepLog, "log", "span", 35, 0),
		span(tracedetail.SQL, "second insert", "request", 39, 9),
		job,
		span(tracedetail.Transaction, "save", "job", 101, 10),
		span(tracedetail.Trial, "trial of save", "job", 102, 3),
		span(tracedetail.SQL, "own first", "job", 103, 1),
		span(tracedetail.SQL, "own second", "job", 106, 1),
		span(tracedetail.Step, "pay", "job", 120, 20),
		call,
		span(tracedetail.Transaction, "note", "job", 130, 5),
		span(tracedetail.SQL, "update", "job", 131, 1),
		span(tracedetail.Wait, "wait", "job", 145, 0),
		poll,
	}}})
	var rows []string
	for _, s := range result.Steps {
		row := strings.Repeat(". ", s.Depth) + s.Name
		for i, isSet := range []bool{s.InTrial, s.Folded, s.Longest, s.Flow != ""} {
			if isSet {
				row += []string{" (in trial)", " (folded)", " (longest)", " (flow)"}[i]
			}
		}
		rows = append(rows, row)
	}
	require.Equal(t, []string{
		"request",
		". write",
		". . trial",
		". . . first insert (in trial)",
		". . . span (in trial)",
		". . . . log (in trial)",
		". . second insert (longest)",
		"job (flow)",
		". save (folded)",
		". . trial of save (folded)",
		". . . own first (in trial) (folded)",
		". . own second (folded)",
		". pay",
		". . bank.pay",
		". . note",
		". . . update",
		". wait",
		"job (flow)",
	}, rows)
	require.Equal(t, "attempt 1, in which bank.pay failed", result.Steps[7].Remark)
}
