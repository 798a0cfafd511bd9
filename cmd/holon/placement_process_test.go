package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	nodefleet "holon/cmd/internal/fleet"
	"holon/modules/modulestest/testenv"
)

// TestPlacementsOfProcesses goes the journey of TestPlacements over three groupings of real processes.
func TestPlacementsOfProcesses(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	stories := make(map[string]story)
	for _, apart := range []string{"none", "user order", "order,user registry"} {
		f, end := startNodeFleet(t, nodefleet.Options{}, nodefleet.Sources{}, strings.Fields(apart)...)
		nodes := &fleet{t: t, dir: f.Dir}
		for _, n := range f.Nodes {
			nodes.members = append(nodes.members, &member{name: n.Name, admin: n.Address("admin")})
		}
		stories[apart] = travel(t, nodes, f.URL())
		require.NoError(t, end())
	}
	requireSame(t, stories)
}
