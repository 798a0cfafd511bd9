// Package rendezvous divides work among nodes that ask nobody: each comes to the same answer.
package rendezvous

import (
	"hash/fnv"
	"strings"
)

// Owner returns whose a piece of work is, which a kind and an id name. When a node goes only its part moves
// (rendezvous hashing, Thaler and Ravishankar 1998). It is "" for no nodes.
func Owner(kind, id string, nodes []string) (owner string) {
	var bestScore uint64
	for _, n := range nodes {
		h := fnv.New64a()
		_, _ = h.Write([]byte(strings.Join([]string{n, kind, id}, "\x00"))) // a hash takes all
		if score := mixBits(h.Sum64()); owner == "" || score > bestScore || score == bestScore && n < owner {
			owner, bestScore = n, score
		}
	}
	return owner
}

// mixBits spreads what FNV leaves close together (the finalizer of MurmurHash3, Appleby).
func mixBits(h uint64) uint64 {
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
