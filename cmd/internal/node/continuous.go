package node

import (
	"context"
	"encoding/json"
	"fmt"

	"holon/cmd/internal/backup/continuous"
	"holon/cmd/internal/backup/topology"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/settings"
)

// newContinuous returns the writer of the continuous backup, nil if that is off.
func (n *node) newContinuous() (*continuous.Writer, error) {
	s, cluster, host := n.settings, n.graph.Network.cluster, n.graph.Host
	to, err := settings.BackupTarget(s, "")
	if to == nil {
		return nil, err
	}
	w, err := continuous.New(continuous.Params{
		Node: n.identity.Name, Release: n.identity.Version, DataDir: s.Config.Data.Dir, Target: to,
		Every: s.Config.Backup.Every, Keep: s.Config.Backup.Keep, MinFree: int64(s.Config.Data.MinFree),
		Cluster: func() string { return cluster.View().Cluster },
		Replaced: func() bool {
			_ = cluster.CheckHome("") // a node that has stood still asks its peers first
			return len(cluster.LostHomes()) > 0
		},
		ClockJumped: func() bool { return host.Events().ClockJump().By != 0 },
		Moves:       func() continuous.Moves { return movesOf(n.book) },
		Topology:    n.topology,
		Log:         n.log,
	}, n.graph.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register metrics of the continuous backup: %w", err)
	}
	return w, nil
}

// topology returns what a backup of this node records beside the databases.
func (n *node) topology() json.RawMessage {
	var peers []string
	for _, peer := range n.graph.Network.cluster.View().Nodes {
		if peer.Name != n.identity.Name {
			peers = append(peers, peer.Gossip)
		}
	}
	return topology.Capture(n.identity.DataDir, n.log, peers...)
}

// movesOf returns nothing while the records cannot be read. The writer asks again, and a move reports the error.
func movesOf(book *moves.Journal) (out continuous.Moves) {
	records, err := book.Records()
	if err != nil || len(records) == 0 {
		return out
	}
	out.Records, _ = json.Marshal(records) // they have only plain fields
	out.Given = map[string]string{}
	for _, r := range records {
		if r.State == moves.Given && r.Kind != moves.NoFiles {
			out.Given[r.Module] = r.To
		}
	}
	return out
}

// stopContinuous never fails a stop: the data dir has all that the target lacks.
func (n *node) stopContinuous(ctx context.Context) error {
	_ = within(ctx, func() error { n.continuous.Stop(ctx); return nil })
	return nil
}
