package enginetest_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/tracedetail"
)

// The trial's span covers only the first of two runs. A function that fails runs once, and that run is no trial.
func TestTrialRunIsTraced(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		spans := tracetest.NewSpanRecorder()
		provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
		tracedetail.Enable(provider, false)
		defer tracedetail.Disable(provider)
		p.Twice = true
		h := storagetest.OpenSQLFixture(t, p)
		ctx, _ := provider.Tracer("test").Start(t.Context(), "request")
		endedSpans := func(id string, result error) (names []string) {
			spans.Reset()
			err := storage.Transact(ctx, h.SQL, func(ctx context.Context) error {
				require.NoError(t, storagetest.AddNote(ctx, h.SQL, id))
				return result
			})
			require.ErrorIs(t, err, result)
			for _, s := range spans.Ended() {
				names = append(names, strings.Fields(s.Name())[0])
			}
			return slices.DeleteFunc(names, func(name string) bool { return name != "INSERT" && name != "trial" })
		}
		require.Equal(t, []string{"INSERT", "trial", "INSERT"}, endedSpans("a", nil))
		require.Equal(t, []string{"INSERT"}, endedSpans("b", storagetest.ErrOwn))
	})
}
