package livemap

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
)

func TestColumns(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		all  []kernel.Module
		want []string
	}{
		"callers first": {
			[]kernel.Module{{Name: "user"}, {Name: "registry"}, {Name: "order", Needs: []string{"user"}}, {Name: "gateway", Needs: []string{"user"}}},
			[]string{"gateway", "order", "user", "registry"},
		},
		"no gateway":           {[]kernel.Module{{Name: "b"}, {Name: "a"}}, []string{"a", "b"}},
		"they need each other": {[]kernel.Module{{Name: "b", Needs: []string{"a"}}, {Name: "a", Needs: []string{"b"}}, {Name: "c"}}, []string{"c", "a", "b"}},
		"a chain":              {[]kernel.Module{{Name: "a"}, {Name: "b", Needs: []string{"a"}}, {Name: "c", Needs: []string{"b"}}}, []string{"c", "b", "a"}},
		"a need that is not there": {
			[]kernel.Module{{Name: "gateway", Needs: []string{"user"}}}, []string{"gateway"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.want, layoutColumns(row.all))
		})
	}
}

// sampleWith returns the sample of a node whose modules all have the node's state.
func sampleWith(name, state string, names ...string) nodeSample {
	b := nodeSample{name: name, state: state}
	for _, m := range names {
		b.modules = append(b.modules, admin.LiveMapModule{Name: m, State: state})
	}
	return b
}

func TestRows(t *testing.T) {
	t.Parallel()
	many := func(n int, state, prefix string, names ...string) (out []nodeSample) {
		for i := range n {
			out = append(out, sampleWith(fmt.Sprintf("%s%03d", prefix, i), state, names...))
		}
		return out
	}
	join := func(all ...[]nodeSample) (out []nodeSample) {
		for _, some := range all {
			out = append(out, some...)
		}
		return out
	}
	var apart []nodeSample // nodes of which no two have the same modules
	for i := range 30 {
		apart = append(apart, sampleWith(fmt.Sprintf("n%02d", i), "ready", fmt.Sprintf("m%02d", i)))
	}
	for name, row := range map[string]struct {
		nodes []nodeSample
		want  []string
	}{
		"none":                    {nil, []string{}},
		"few have their own rows": {join(many(3, "ready", "b", "user"), many(1, "lost", "a", "order")), []string{"a000 1 lost", "b000 1 ready", "b001 1 ready", "b002 1 ready"}},
		"many share one": {
			join(many(96, "ready", "g", "gateway", "registry"), many(1, "ready", "o", "order"), many(1, "ready", "u", "user")),
			[]string{"gateway, registry nodes 96 ready", "o000 1 ready", "u000 1 ready"},
		},
		"who is unwell stands at the top": {
			join(many(96, "ready", "g", "gateway"), many(1, "silent", "x", "gateway"), many(2, "ready", "o", "order")),
			[]string{"x000 1 silent", "gateway nodes 96 ready", "order nodes 2 ready"},
		},
		"too many of them share one": {
			join(many(50, "ready", "g", "gateway"), many(20, "lost", "x", "gateway"), many(1, "draining", "a", "gateway")),
			[]string{
				"a000 1 draining", "x000 1 lost", "x001 1 lost", "x002 1 lost", "x003 1 lost", "x004 1 lost", "x005 1 lost", "x006 1 lost",
				"x007 1 lost", "x008 1 lost", "unwell nodes 11 lost", "gateway nodes 50 ready",
			},
		},
		"nodes that wait for modules": {
			join(many(12, "ready", "e"), many(1, "ready", "g", "gateway")), []string{"g000 1 ready", "nodes without modules 12 ready"},
		},
		"too many groups": {apart, []string{
			"n00 1 ready", "n01 1 ready", "n02 1 ready", "n03 1 ready", "n04 1 ready", "n05 1 ready", "n06 1 ready", "other nodes 23 ready",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rows, at := layoutRows(row.nodes)
			got := []string{}
			ids := make(map[string]bool)
			for _, r := range rows {
				got = append(got, fmt.Sprint(r.ID, " ", r.Nodes, " ", r.State))
				ids[r.ID] = true
			}
			require.Equal(t, row.want, got)
			require.LessOrEqual(t, len(rows), maxRows)
			for _, n := range row.nodes {
				require.Contains(t, ids, at[n.name], "each node is in a row that is there")
			}
		})
	}
}

func TestRowOfSeveralNodesSaysWhoRunsAModule(t *testing.T) {
	t.Parallel()
	row := newMapRow(map[string]string{}, otherRowID, sampleWith("a", "ready", "order", "user"), sampleWith("b", "ready", "user"))
	require.Equal(t, []admin.LiveMapModule{{Name: "order", State: "ready", Nodes: 1, Node: "a"}, {Name: "user", State: "ready", Nodes: 2}}, row.Modules)
}
