package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
)

func modules(n int) (records []cluster.ModuleRecord, list []cluster.Module) {
	for i := range n {
		name := fmt.Sprintf("module%d", i)
		records = append(records, cluster.NewModuleRecord(name, uint8(i), cluster.State(i%3)))
		list = append(list, cluster.Module{Name: name, Major: i})
	}
	return records, list
}

func TestRecordRoundTrip(t *testing.T) {
	t.Parallel()
	all, _ := modules(30)
	versioned := slices.Clone(all[:3])
	versioned[1] = cluster.VersionedModule(versioned[1], "1.4.2")
	for _, r := range []cluster.Record{
		cluster.NewRecord(cluster.Ready, true, "c", "h:1", "v1", versioned...),
		cluster.NewRecord(cluster.Starting, false, "", "h:1", ""),
		cluster.NewRecord(cluster.Ready, true, strings.Repeat("c", 40), "[::1]:7947", "v1.2.3", all...),
		cluster.NewRecord(cluster.Draining, false, "c", strings.Repeat("a", 60)+":7947", "v1", all[:1]...),
	} {
		got, err := cluster.DecodeRecord(r.Encode())
		require.NoError(t, err)
		require.Equal(t, r, got)
		got, err = cluster.DecodeRecord(append(r.Encode(), "fields of a later version"...))
		require.NoError(t, err)
		require.Equal(t, r, got)
	}
}

// TestMetadataFits checks that the metadata stays below the size at which memberlist panics. Each module must appear exactly once:
// either in the metadata, which all releases read, or on a page.
func TestMetadataFits(t *testing.T) {
	t.Parallel()
	for _, count := range []int{0, 1, 30, 45, 60, 100, 300, 2000} {
		for _, version := range []string{"", "1.4.2", strings.Repeat("v", 32)} {
			all, _ := modules(count)
			for i := range all {
				all[i] = cluster.VersionedModule(all[i], version)
			}
			r := cluster.NewRecord(cluster.Ready, true, "c", strings.Repeat("a", 100)+":7947", strings.Repeat("v", 32), all...)
			meta, told := cluster.SplitRecord(&r, "n~b")
			require.Less(t, len(meta)+40, cluster.MaxMetadataSize, "the cluster's id may be longer")
			got, err := cluster.DecodeRecord(meta)
			require.NoError(t, err)
			fits := len(r.Encode())-1+40 < cluster.MaxMetadataSize
			require.Equal(t, fits, len(told) == 0, "%d modules of version %q", count, version)
			paged := cluster.ModulesOf(&got)
			for _, b := range told {
				require.Less(t, len(b), 1200, "more than a packet has room for")
				m, err := cluster.DecodeHomes(b)
				require.NoError(t, err)
				paged = append(paged, cluster.ModulesOnPages(m)...)
			}
			require.ElementsMatch(t, all, paged)
		}
	}
}

func TestAddress(t *testing.T) {
	t.Parallel()
	n, err := clustertest.NewFleet(t).New(func(p *cluster.Params) { p.Addr = "" })
	require.NoError(t, err)
	require.ErrorContains(t, n.Start(t.Context()), "no node address")
	require.NoError(t, n.SetAddr("10.0.0.1:7947"))
	require.Error(t, n.SetAddr("nowhere"))
}

// TestManyModules checks that existing and later peers see all 100 modules of a node, and their changes, although the names are long.
func TestManyModules(t *testing.T) {
	t.Parallel()
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		var many []cluster.Module
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprintf("a_module_with_a_name_of_40_characters_%03d", i))
			many = append(many, cluster.Module{Name: names[i], Major: 1, Version: "2026.12.18"})
		}
		known := func(p *cluster.Params) { p.Known = append(p.Known, names...) }
		nodes := []*clustertest.Node{f.Add(known), f.Add(known)}
		big := f.Add(func(p *cluster.Params) { p.Modules = many })
		nodes = append(nodes, big)
		all := func(s cluster.State) func(*cluster.View) bool {
			return func(v *cluster.View) bool {
				for _, name := range names {
					if in := v.Instances(name); len(in) != 1 || in[0].State != s || in[0].Version != "2026.12.18" {
						return false
					}
				}
				return true
			}
		}
		turn := func(s cluster.State) {
			for _, name := range names {
				require.NoError(t, big.SetModule(name, s))
			}
		}
		turn(cluster.Ready)
		big.SetState(cluster.Ready)
		f.AwaitAll(nodes, 30*time.Second, "100 modules", all(cluster.Ready))
		nodes = append(nodes, f.Add(known))
		f.AwaitAll(nodes, 30*time.Second, "100 modules for one that comes later", all(cluster.Ready))
		turn(cluster.Failing)
		f.AwaitAll(nodes, 30*time.Second, "100 modules that fail", all(cluster.Failing))
	})
}

func TestRecordRefused(t *testing.T) {
	t.Parallel()
	good := cluster.NewRecord(cluster.Ready, true, "c", "h:1", "v", cluster.NewModuleRecord("work", 1, cluster.Ready))
	b := good.Encode()
	const key, versions = 4, 1 // the sizes of the fields that earlier releases omit
	for n := range len(b) {
		before, err := cluster.DecodeRecord(b[:n])
		if n == len(b)-key || n == len(b)-key-versions {
			require.NoError(t, err)
			require.Equal(t, good, before)
			continue
		}
		require.Error(t, err, "%d bytes", n)
	}
	versioned := cluster.NewRecord(cluster.Ready, true, "c", "h:1", "v", cluster.VersionedModule(cluster.NewModuleRecord("work", 1, cluster.Failing), "1.4.2"))
	with := versioned.Encode()
	with = with[:len(with)-key]
	_, err := cluster.DecodeRecord(with[:len(with)-1])
	require.Error(t, err)
	_, err = cluster.DecodeRecord(append(with[:len(with)-5], " odd "...))
	require.ErrorContains(t, err, "a module's version")
	other := slices.Clone(b)
	other[0] = 2
	_, err = cluster.DecodeRecord(other)
	require.ErrorContains(t, err, `format 2, as "release v" writes it, and this release reads format 1`)
	for _, addr := range []string{"", "h", "h:", ":1", "h:1;ready", "h@x:1", "h h:1", "h:1\n"} {
		bad := cluster.NewRecord(cluster.Ready, true, "c", addr, "v")
		_, err := cluster.DecodeRecord(bad.Encode())
		require.Error(t, err, "%q", addr)
	}
}

// TestNewerState checks that a module in a state that only a later release knows gets no calls.
func TestNewerState(t *testing.T) {
	t.Parallel()
	r := cluster.NewRecord(3, false, "", "h:1", "", cluster.NewModuleRecord("work", 1, 9))
	got, err := cluster.DecodeRecord(r.Encode())
	require.NoError(t, err)
	require.Equal(t, cluster.NewRecord(cluster.Starting, false, "", "h:1", "", cluster.NewModuleRecord("work", 1, cluster.Starting)), got)
}

func FuzzDecodeRecord(f *testing.F) {
	all, _ := modules(3)
	r := cluster.NewRecord(cluster.Ready, true, "c", "h:1", "v", all...)
	f.Add(r.Encode())
	f.Add([]byte{})
	f.Add([]byte{1, 0xff, 0, 3, 'h', ':', '1', 0, 255})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := cluster.DecodeRecord(b)
		if err != nil {
			return
		}
		again, err := cluster.DecodeRecord(r.Encode())
		require.NoError(t, err)
		require.Equal(t, r, again)
	})
}

func FuzzDecodeHomes(f *testing.F) {
	m := cluster.NewHomeMessage("c", "n~b", home("order", "s1"), home("user", "s2"))
	f.Add(m.Encode())
	f.Add([]byte{1, 0, 0, 0xff, 0xff})
	all, _ := modules(100)
	big := cluster.NewRecord(cluster.Ready, true, "c", "h:1", "v", all...)
	_, pages := cluster.SplitRecord(&big, "n~b")
	f.Add(pages[0])
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := cluster.DecodeHomes(b)
		if err != nil {
			return
		}
		again, err := cluster.DecodeHomes(m.Encode())
		require.NoError(t, err)
		require.Equal(t, m, again)
	})
}
