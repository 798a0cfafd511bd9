package wiring_test

import (
	"bytes"
	"context"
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
		"provide":   {fx.Provide(func(int, ...string) (bool, uint, error) { return false, 0, nil }), "[int]", "[bool uint]", "[bool uint]"},
		"private":   {fx.Provide(fx.Private, buffer), "[int]", "[*bytes.Buffer]", "[]"},
		"supply":    {fx.Options(fx.Supply(1), fx.Supply("", fx.Private)), "[]", "[int string]", "[int]"},
		"supply as": {fx.Supply(fx.Annotate(new(bytes.Buffer), fx.As(new(io.Reader)))), "[]", "[io.Reader]", "[io.Reader]"},
		"invoke":    {fx.Module("m", fx.Invoke(func(params) {})), `[int[name="n"] the value group "g"]`, "[]", "[]"},
		"nested in": {fx.Invoke(func(outer) {}), "[bool]", "[]", "[]"},
		"populate":  {fx.Populate(new(int), new(nested)), "[int bool]", "[]", "[]"},
		"decorate":  {fx.Decorate(func(int, bool) int { return 0 }), "[int bool]", "[]", "[]"},
		"out":       {fx.Provide(func() results { return results{} }, fx.Private), "[]", `[int[name="n"] the value group "g"]`, "[]"},
		"annotated": {fx.Provide(fx.Annotated{Name: "b", Target: buffer}, fx.Private), "[int]", `[*bytes.Buffer[name="b"]]`, "[]"},
		"tags": {
			fx.Provide(fx.Annotate(buffer, fx.ParamTags(`name:"n"`), fx.ResultTags(`group:"g"`)), fx.Private),
			`[int[name="n"]]`, `[the value group "g"]`, "[]",
		},
		"variadic group": {fx.Invoke(fx.Annotate(func(...int) {}, fx.ParamTags(`group:"g"`))), `[the value group "g"]`, "[]", "[]"},
		"as":             {fx.Provide(fx.Annotate(buffer, fx.As(new(io.Reader)), fx.As(fx.Self())), fx.Private), "[int]", "[io.Reader *bytes.Buffer]", "[]"},
		"from":           {fx.Invoke(fx.Annotate(func(io.Reader, int) {}, fx.From(new(*bytes.Buffer)))), "[*bytes.Buffer int]", "[]", "[]"},
		"hook": {
			fx.Provide(fx.Annotate(buffer, fx.OnStart(func(context.Context, bool) {})), fx.Private), "[int context.Context bool]", "[*bytes.Buffer]", "[]",
		},
		"parts": {
			fx.Module("m", wiring.List(wiring.ProvideAs[io.Reader](buffer), wiring.ProvideToGroup("g", buffer), wiring.Invoke(func(bool) {}))),
			"[int int bool]", `[io.Reader the value group "g"]`, `[the value group "g"]`,
		},
		"what fx refuses": {fx.Options(nil, fx.Provide(nil, 1, fx.Annotate(nil), fx.Annotated{}), fx.Error(io.EOF)), "[]", "[]", "[]"},
	} {
		u := wiring.InspectOptions(row.option)
		require.Equal(t, []string{row.takes, row.provides, row.public}, []string{fmt.Sprint(u.Takes), fmt.Sprint(u.Provides), fmt.Sprint(u.Public)}, name)
	}
}

func TestBothSidesOfAGroupHaveOneKey(t *testing.T) {
	t.Parallel()
	isParam := wiring.InspectOptions(fx.Invoke(fx.Annotate(func([][]byte) {}, fx.ParamTags(`group:"g,soft"`)))).ExternalDependencies()
	for _, provide := range []any{
		fx.Annotated{Group: "g", Target: func() []byte { return nil }},
		fx.Annotated{Group: "g,flatten", Target: func() [][]byte { return nil }},
		fx.Annotate(func() []byte { return nil }, fx.ResultTags(`group:"g"`)),
		fx.Annotate(func() [][]byte { return nil }, fx.ResultTags(`group:"g,flatten"`)),
	} {
		require.Equal(t, isParam, wiring.InspectOptions(fx.Provide(provide)).Public)
	}
}

func TestSortByDependencies(t *testing.T) {
	t.Parallel()
	needs := map[string][]string{"a": {"d", "elsewhere"}, "b": {"c"}, "c": {"b"}}
	require.Equal(t, []string{"d", "a", "c", "b", "e"}, wiring.SortByDependencies([]string{"e", "d", "c", "b", "a"}, func(name string) []string { return needs[name] }))
}
