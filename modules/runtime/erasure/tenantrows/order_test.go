package tenantrows

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The oracle is the transitive closure of random graphs.
func TestChildrenFirst(t *testing.T) {
	t.Parallel()
	const size = 9
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		children := make([][]int, size)
		var reaches [size][size]bool
		for range random.IntN(2 * size) {
			parent := random.IntN(size)
			child := random.IntN(size)
			children[parent] = append(children[parent], child)
			reaches[parent][child] = true
		}
		for via := range size {
			for a := range size {
				for b := range size {
					reaches[a][b] = reaches[a][b] || a == b || (reaches[a][via] && reaches[via][b])
				}
			}
		}
		groups := childrenFirst(children)
		require.Len(t, slices.Concat(groups...), size)
		placeOf := func(node int) int {
			return slices.IndexFunc(groups, func(g []int) bool { return slices.Contains(g, node) })
		}
		for a := range size {
			for b := range size {
				require.Equal(t, reaches[a][b] && reaches[b][a], placeOf(a) == placeOf(b), children)
				require.False(t, reaches[a][b] && placeOf(a) < placeOf(b), children)
			}
		}
	}
}
