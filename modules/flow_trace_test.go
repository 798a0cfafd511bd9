package modules_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules/modulestest"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/tracedetail"
)

func TestFlowAddsItsStepsToTheTrace(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
	tracedetail.Enable(provider, false)
	defer tracedetail.Disable(provider)
	m := new(tripModule)
	all := m.declare()
	for i := range all {
		all[i] = all[i].With(fx.Decorate(func() trace.TracerProvider { return provider }))
	}
	m.node = modulestest.Start(t, modulestest.InProcess, all)
	x := m.newTrip(t)
	x.start(func(r *steps.Run) error {
		if err := x.do(r, "hotel", errNoResponse, events.RetryAfter(errNoResponse, time.Minute)); err != nil {
			return err
		}
		r.Sleep(time.Minute)
		if _, err := steps.Await(r, tripAnswered, 0); err != nil {
			return err
		}
		_, _ = steps.Await(r, tripAnswered, time.Minute) // it times out
		return execStep(r, "flight", func(context.Context, contract.Once) error { return errFullyBooked }, undoWith(x.step("-flight")))
	})
	x.after(10*time.Minute, steps.Waiting, "hotel hotel hotel")
	x.answer("yes")
	x.after(10*time.Minute, steps.Undone, "hotel hotel hotel -flight -hotel")

	var rows []string
	flowKinds := []string{tracedetail.Step, tracedetail.Undo, tracedetail.Wait, tracedetail.Run}
	for _, s := range spans.Ended() {
		attrs := attribute.NewSet(s.Attributes()...)
		kind, _ := attrs.Value(tracedetail.KindKey)
		remark, _ := attrs.Value(tracedetail.RemarkKey)
		withoutTime, _, _ := strings.Cut(remark.AsString(), " in ")
		if slices.Contains(flowKinds, kind.AsString()) {
			rows = append(rows, kind.AsString()+" "+s.Name()+"|"+withoutTime+"|"+s.Status().Description)
		}
	}
	require.Equal(t, []string{
		"step hotel|attempt 1|no response",
		"wait for attempt 2 of hotel|due|",
		"step hotel|attempt 2|",
		"wait for attempt 3 of hotel|due|",
		"step hotel|attempt 3|",
		"wait in a sleep|due|",
		"wait in a sleep|is over|",
		"wait for trip.answered|begins|",
		"wait for trip.answered|received the event|",
		"wait for trip.answered|times out|",
		"wait for trip.answered|timed out|",
		"step flight|attempt 1|" + errFullyBooked.Error(),
		"undo flight||",
		"undo hotel||",
		"run trip.book is undone||",
	}, rows)
}
