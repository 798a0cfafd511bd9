package eventlog_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"holon/modules/runtime/db/sqltrace"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/tracedetail"
)

// TestNoStatementGrowsWithHistory runs each operation of the log on a small and on a large database, and counts the pages that the engine
// reads. The count may grow only where the operation declares a need. Together, the operations must run every registered statement.
func TestNoStatementGrowsWithHistory(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	small, large := 3000, 30_000
	if testenv.Proving() {
		large = 300_000
	}
	variants := map[string]logAge{
		"file":                        {},
		"server":                      {server: startCountingServer(t)},
		"server with generic plans":   {server: startCountingServer(t), hasGenericPlans: true},
		"server with an old snapshot": {server: startCountingServer(t), hasOldSnapshot: true, hasGenericPlans: true},
	}
	for name, h := range variants {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h.rows, h.parked = small, 100
			base := countPages(t, h)
			h.rows = large
			withHistory := countPages(t, h)
			h.rows, h.parked = small, large/2
			withParked := countPages(t, h)

			var grown []string
			for i, op := range operations {
				report := fmt.Sprintf("%s: %d pages, %d with more history, %d with more parked work", op.name, base[i], withHistory[i], withParked[i])
				t.Log(report)
				limit := 2*base[i] + 20 // the trees get deeper
				mayGrow := op.reads == wholeTable || op.reads == wholeQueue && h.hasOldSnapshot || op.reads == deletedRows && h.hasOldSnapshot
				if withHistory[i] > limit && !mayGrow || withParked[i] > limit && op.reads != wholeTable && op.reads != wholeQueue {
					grown = append(grown, report)
				}
			}
			require.Empty(t, strings.Join(grown, "\n"))
		})
	}
}

// countPages returns the pages that each operation reads in a new database with the given history.
func countPages(t *testing.T, h logAge) (pages []int) {
	t.Helper()
	statements := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(statements))
	tracedetail.Enable(provider, false)
	defer tracedetail.Disable(provider)
	ctx, span := provider.Tracer("test").Start(t.Context(), "operations")
	defer span.End()

	l := openAgedLog(t, ctx, h)
	for _, op := range operations {
		if op.onlyOnServer && h.server == nil {
			pages = append(pages, 0)
			continue
		}
		l.settleDown(ctx)
		if op.prepare != nil {
			op.prepare(ctx, l)
		}
		before := l.pagesRead()
		op.run(ctx, l)
		pages = append(pages, l.pagesRead()-before)
	}

	parameter := regexp.MustCompile(`\$\d+`)
	hasRun := make(map[string]bool)
	for _, s := range statements.Ended() {
		hasRun[parameter.ReplaceAllString(s.Name(), "?")] = true
	}
	var unused []string
	for _, text := range eventlog.RegisteredStatements(l.Log) {
		if text = parameter.ReplaceAllString(sqltrace.WithoutLiterals(text), "?"); !hasRun[text] {
			unused = append(unused, text)
		}
	}
	require.Empty(t, strings.Join(unused, "\n"), "add an operation that runs these statements")
	require.NoError(t, l.db.Close(context.WithoutCancel(ctx)))
	return pages
}
