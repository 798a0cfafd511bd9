package node

import (
	"fmt"
	"slices"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/adminapi"
	"holon/cmd/internal/node/move"
	"holon/modules"
	"holon/transport/contract"
)

// newMoves makes the two sides of the moves to and from this node.
func (n *node) newMoves() (*adminapi.MoveHandler, error) {
	s, g, members := n.settings, n.graph, n.graph.Network.cluster
	p := &move.Params{
		Node: n.identity, MinFree: int64(s.Config.Data.MinFree), Book: n.book, Journal: move.NewJournal(n.log),
		Peers: admin.NewMovePeers(g.Calls.For(contract.Node)), Reserve: n.runs.Reserve, HoldBackups: n.backups.Hold, Limits: move.DefaultLimits,
		NewestBackup: n.continuous.NewestBackup, NodeSettings: map[string]string{},
		BackedUp: func() bool { last, _ := n.backups.Last(); return last != nil },
		Modules: &move.Local{
			Config: s, Host: g.Host, Board: g.Board, Cluster: members, Readiness: n.state, Runs: n.runs,
			Allows: n.credentials.Allows, Left: n.continuous.Left, Log: n.log,
			Announcement: func(module string) cluster.Module {
				all := s.Program.Modules
				return placedModule(all[slices.IndexFunc(all, func(m modules.Module) bool { return m.Name == module })], n.identity)
			},
		},
	}
	for _, e := range s.Entries() {
		if strings.HasPrefix(e.Key, "delivery.") || e.Key == "backup.every" || e.Key == "backup.keep" {
			p.NodeSettings[e.Key] = e.Value
		}
	}
	p.NodeSettings["backup.to"] = s.Config.Backup.To
	if err := g.Metrics.Register(p.Journal); err != nil {
		return nil, fmt.Errorf("register metrics of moves: %w", err)
	}
	return &adminapi.MoveHandler{Source: move.NewSource(p), Target: move.NewTarget(p), Journal: p.Journal, View: members.View}, nil
}
