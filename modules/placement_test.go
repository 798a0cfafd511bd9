package modules_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

func TestInvalidPlacementsAreRejected(t *testing.T) {
	t.Parallel()
	needing := func(m modules.Module, name string) modules.Module { return m.With(modules.Needs(name)) }
	partless, clientless := modules.Module{Name: "a"}, modules.New(contract.Contract{Module: "b"})
	borrowed := toyWithContract(func(c *contract.Contract) { c.Module = "b" })
	strayed := toyWithContract(func(c *contract.Contract) { c.Methods = append(c.Methods, method("b")) })
	backwards := toyWithContract(func(c *contract.Contract) { c.Former = []contract.Contract{{Module: "a", Major: c.Major}} })
	for what, row := range map[string]struct {
		all    []modules.Module
		placed string
		says   []string
	}{
		"a name given twice":          {[]modules.Module{toy("a", nil), toy("b", nil), toy("a", nil)}, "b", []string{`"a"`, "two"}},
		"a module that is not there":  {[]modules.Module{toy("b", nil), toy("a", nil)}, "c", []string{`"c"`, "a, b"}},
		"an unknown need":             {[]modules.Module{needing(toy("a", nil), "c"), toy("b", nil)}, "a", []string{`"a"`, `"c"`, "a, b"}},
		"a need without a client":     {[]modules.Module{needing(toy("a", nil), "b"), clientless}, "a", []string{`"a"`, `"b"`, "client"}},
		"the contract of another":     {[]modules.Module{borrowed}, "a", []string{`"a"`, "contract", `"b"`}},
		"a method of another":         {[]modules.Module{strayed}, "a", []string{`"a"`, `"b.ping"`}},
		"a former major that is none": {[]modules.Module{backwards}, "a", []string{`"a"`, "former contract", "lower major"}},
		"the name of all modules":     {[]modules.Module{toy("all", nil)}, "all", []string{`"all"`}},
		"the name of a node":          {[]modules.Module{toy("node", nil)}, "node", []string{`"node"`}},
		"a module without parts":      {[]modules.Module{partless}, "a", []string{`"a"`, "has no parts"}},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			err := build(t, kernel.Placement{All: kernel.OpenAll(row.all...), Placed: []string{row.placed}}, t.TempDir())
			for _, text := range row.says {
				require.ErrorContains(t, err, text)
			}
		})
	}
}

// Mistakes inside constructors are found when the graph is built, before any file or port is opened.
func TestInvalidGraphsAreRejected(t *testing.T) {
	t.Parallel()
	unhandled := toyWithContract(func(c *contract.Contract) { c.Methods = append(c.Methods, contract.Method[ping, pong]{Name: "a.pong"}) })
	unpromised := toyWithContract(func(c *contract.Contract) { c.Methods = nil })
	unsettled := toy("a", nil, wiring.Invoke(func(*struct{ N int }) {}))
	for what, row := range map[string]struct {
		module modules.Module
		placed []string
		says   string
	}{
		"a method without a handler": {unhandled, []string{"a"}, `"a.pong"`},
		"a handler without a method": {unpromised, []string{"a"}, `"a.ping"`},
		"settings that nobody gave":  {unsettled, []string{"a"}, "nothing provides"},
		"a module placed twice":      {toy("a", nil), []string{"a", "a"}, "a"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			var h *kernel.Host
			err := build(t, kernel.Placement{All: kernel.OpenAll(row.module), Placed: row.placed}, t.TempDir(), &h)
			require.ErrorContains(t, err, row.says)
		})
	}
}

func TestNamesAreSorted(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"a", "b", "c"}, kernel.Names(kernel.OpenAll(toy("b", nil), toy("c", nil), toy("a", nil))))
	require.Empty(t, kernel.Names(nil))
}
