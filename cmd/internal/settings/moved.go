package settings

import (
	"os"

	"holon/cmd/internal/datadir/moves"
)

// MoveIdentity is the node of a name with these settings, as the records of moves know it.
func (s *Settings) MoveIdentity(name string) moves.Node {
	host, _ := os.Hostname() // without one the node is known by its name alone
	return moves.Node{Name: name, Host: host, Flags: s.Placed}
}
