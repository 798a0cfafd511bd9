package move

import (
	"context"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// startupGracePeriod is how long calls to a node that has just started are retried. For that long, the node may be unknown to its
// peers, count as unreachable, or refuse moves.
const startupGracePeriod = 3 * time.Second

// RetryWhileNodeStarts repeats a call for a few seconds while the called node is unknown, unreachable or starting. These errors mean
// that the node has not begun the call, so repeating it is safe.
func RetryWhileNodeStarts(ctx context.Context, call func() error) error {
	for deadline := time.Now().Add(startupGracePeriod); ; _ = wake.Sleep(ctx, 20*time.Millisecond) {
		err := call()
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
		if reason := status.From(err).Reason; reason != "no_such_node" && reason != "node_unreachable" && reason != "node_not_ready" {
			return err
		}
	}
}

// measureCallLatencyMS returns how long a call to another node takes, in milliseconds. An error means that no move between the two nodes is
// possible.
func measureCallLatencyMS(ctx context.Context, p *Params, node string) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timing.CallTimeout)
	defer cancel()
	var startedAt time.Time
	err := RetryWhileNodeStarts(ctx, func() error {
		startedAt = time.Now()
		_, err := p.Peers.Query(ctx, node, admin.MoveOutcomeRequest{})
		return err
	})
	if err != nil {
		return 0, moveRefusedError("holon members lists the nodes and their states", "node %s cannot call node %s: %s", p.Node.Name, node, callFailureText(err))
	}
	return milliseconds(time.Since(startedAt)), nil
}
