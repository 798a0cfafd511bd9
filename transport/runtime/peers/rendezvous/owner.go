// Package rendezvous divides work among nodes without coordination: all nodes that have the same list of nodes compute the same owner.
package rendezvous

import (
	"hash/fnv"
	"strings"
)

// Owner returns the node that owns the piece of work with the given kind and id, or "" if nodes is empty. When a node leaves, only its
// own work moves to other nodes (rendezvous hashing, Thaler and Ravishankar 1998).
func Owner(kind, id string, nodes []string) (owner string) {
	var bestScore uint64
	for _, n := range nodes {
		h := fnv.New64a()
		_, _ = h.Write([]byte(strings.Join([]string{n, kind, id}, "\x00"))) // writing to a hash cannot fail
		if score := mixBits(h.Sum64()); owner == "" || score > bestScore || score == bestScore && n < owner {
			owner, bestScore = n, score
		}
	}
	return owner
}

// mixBits scatters the hashes of similar inputs, which FNV leaves close together. It is the finalizer of MurmurHash3 (Appleby).
func mixBits(h uint64) uint64 {
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
