package testenv_test

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// skipRecorder records a skip instead of ending the test.
type skipRecorder struct {
	testing.TB
	skipped bool
}

func (r *skipRecorder) Skip(...any) { r.skipped = true }

func TestEachTierIncludesTheOnesBefore(t *testing.T) {
	short := flag.Lookup("test.short").Value
	before := short.String()
	t.Cleanup(func() { require.NoError(t, short.Set(before)) })
	marks := map[string]func(testing.TB){"Slow": testenv.Slow, "Deep": testenv.Deep, "LongProof": testenv.LongProof}
	for _, row := range []struct {
		short, deep, long string
		want              []string
	}{
		{short: "true"},
		{short: "false", want: []string{"Slow"}},
		{short: "false", deep: "1", want: []string{"Slow", "Deep"}},
		{short: "false", long: "1", want: []string{"Slow", "Deep", "LongProof"}},
		{short: "true", long: "1", want: []string{"Slow", "Deep", "LongProof"}},
	} {
		require.NoError(t, short.Set(row.short))
		t.Setenv("HOLON_TEST_DEEP", row.deep)
		t.Setenv("HOLON_TEST_LONG", row.long)
		var run []string
		for name, mark := range marks {
			test := &skipRecorder{TB: t}
			mark(test)
			if !test.skipped {
				run = append(run, name)
			}
		}
		require.ElementsMatch(t, row.want, run, "%+v", row)
	}
}
