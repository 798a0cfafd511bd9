package wiring_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
)

func TestInspect(t *testing.T) {
	t.Parallel()
	type nested struct {
		fx.In

		Flag bool `optional:"true"`
	}
	type params struct {
		fx.In

		Named int      `name:"n"`
		All   []string `group:"g,soft"`
	}
	type results struct {
		fx.Out

		Named int      `name:"n"`
		Each  []string `group:"g,flatten"`
	}
	type outer struct {
		fx.In

		Inner nested
	}
	buffer := func(int) *bytes.Buffer { return nil }
	for name, row := range map[string]struct {
		option                  fx.Option
		takes, provides, public string
	}{
		"provide":   {wiring.Provide(func(int, ...string) (bool, uint, error) { return false, 0, nil }), "[int]", "[bool uint]", "[]"},
		"export":    {wiring.Export(buffer), "[int]", "[*bytes.Buffer]", "[*bytes.Buffer]"},
		"supply":    {wiring.Group(wiring.ExportValues(1), wiring.Supply("")), "[]", "[int string]", "[int]"},
		"invoke":    {wiring.Scope("m", wiring.Invoke(func(params) {})), `[int[name = "n"] the value group "g"]`, "[]", "[]"},
		"nested in": {wiring.Invoke(func(outer) {}), "[bool]", "[]", "[]"},
		"populate":  {wiring.Populate(new(int), new(nested)), "[int bool]", "[]", "[]"},
		"out":       {wiring.Provide(func() results { return results{} }), "[]", `[int[name = "n"] the value group "g"]`, "[]"},
		"parts": {
			wiring.Scope("m", wiring.List(wiring.ProvideAs[io.Reader](buffer), wiring.ProvideToGroup("g", buffer), wiring.Invoke(func(bool) {}))),
			"[int int bool]", `[io.Reader the value group "g"]`, `[the value group "g"]`,
		},
		"what fx refuses": {wiring.Group(nil, wiring.Provide(nil, 1, fx.Annotate(nil), fx.Annotated{}), fx.Error(io.EOF)), "[]", "[]", "[]"},
	} {
		u := wiring.InspectOptions(row.option)
		require.Equal(t, []string{row.takes, row.provides, row.public}, []string{fmt.Sprint(u.Takes), fmt.Sprint(u.Provides), fmt.Sprint(u.Public)}, name)
	}
}

func TestBothSidesOfAGroupHaveOneKey(t *testing.T) {
	t.Parallel()
	type params struct {
		fx.In

		All [][]byte `group:"g,soft"`
	}
	taken := wiring.InspectOptions(wiring.Invoke(func(params) {})).ExternalDependencies()
	require.Equal(t, taken, wiring.InspectOptions(wiring.ProvideToGroup("g", func() []byte { return nil })).Public)
	require.Equal(t, taken, wiring.InspectOptions(wiring.ProvideToGroup("g,flatten", func() [][]byte { return nil })).Public)
}

func TestRawOptionShowsWhatItProvidesWithoutRunning(t *testing.T) {
	t.Parallel()
	type params struct {
		fx.In

		Named  int `name:"n"`
		Reader io.Reader
		Text   string
		Public bool
		Hidden uint
	}
	raw := wiring.Raw(fx.Options(
		fx.Provide(fx.Annotated{Name: "n", Target: func() int { return 0 }}),
		fx.Provide(fx.Annotate(func() *bytes.Buffer { return nil }, fx.As(new(io.Reader))), fx.Private),
		fx.Supply(""),
		fx.Module("inner", fx.Provide(func() bool { return true }), fx.Provide(func() uint { return 0 }, fx.Private),
			fx.Invoke(func() { t.Error("the option has run") }))))
	u := wiring.InspectOptions(raw, wiring.Invoke(func(params) {}))
	require.True(t, u.HasRaw)
	require.Equal(t, []wiring.Key{wiring.KeyOf[uint]()}, u.ExternalDependencies())
}

func TestSortByDependencies(t *testing.T) {
	t.Parallel()
	needs := map[string][]string{"a": {"d", "elsewhere"}, "b": {"c"}, "c": {"b"}}
	require.Equal(t, []string{"d", "a", "c", "b", "e"}, wiring.SortByDependencies([]string{"e", "d", "c", "b", "a"}, func(name string) []string { return needs[name] }))
}
