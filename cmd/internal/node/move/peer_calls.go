package move

import (
	"context"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/status"
	"holon/transport/wake"
)

// startupGracePeriod is how long a node that has just started may be unknown to others, count as unreachable, or not take part in moves yet.
const startupGracePeriod = 3 * time.Second

// RetryWhileNodeStarts repeats a call while its node is unknown, unreachable or starting, for some seconds. Such a call has not begun.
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

// measureCallMS returns how long a call to another node takes, in milliseconds, or why there can be no move between the two.
func measureCallMS(ctx context.Context, p *Params, node string) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timing.CallTimeout)
	defer cancel()
	var startedAt time.Time
	err := RetryWhileNodeStarts(ctx, func() error {
		startedAt = time.Now()
		_, err := p.Peers.Query(ctx, node, admin.MoveQuery{})
		return err
	})
	switch {
	case err == nil:
		return milliseconds(time.Since(startedAt)), nil
	case status.CodeOf(err) == status.Unimplemented:
		return 0, OldReleaseError(node)
	default:
		return 0, refusalError("holon members lists the nodes and their states", "node %s cannot call node %s: %s", p.Node.Name, node, callFailureText(err))
	}
}

// OldReleaseError is the error for a node whose release has no moves.
func OldReleaseError(node string) error {
	return refusalError("upgrade node "+node+" first", "node %s runs an older release, which cannot move modules", node)
}
