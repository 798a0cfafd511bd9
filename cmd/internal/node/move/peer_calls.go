package move

import (
	"context"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/status"
	"holon/transport/wake"
)

// justStarted is how long a node that has just started may be unknown to others, count as unreachable, or not take part in moves yet.
const justStarted = 3 * time.Second

// UntilKnown repeats a call while its node is unknown, unreachable or starting, for some seconds. Such a call has not begun.
func UntilKnown(ctx context.Context, call func() error) error {
	for over := time.Now().Add(justStarted); ; _ = wake.Sleep(ctx, 20*time.Millisecond) {
		err := call()
		if err == nil || ctx.Err() != nil || time.Now().After(over) {
			return err
		}
		if reason := status.From(err).Reason; reason != "no_such_node" && reason != "node_unreachable" && reason != "node_not_ready" {
			return err
		}
	}
}

// timeCall returns how long a call to another node takes, in milliseconds, or why there can be no move between the two.
func timeCall(ctx context.Context, p *Params, node string) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, p.Limits.Call)
	defer cancel()
	var began time.Time
	err := UntilKnown(ctx, func() error {
		began = time.Now()
		_, err := p.Peers.Query(ctx, node, admin.MoveQuery{})
		return err
	})
	switch {
	case err == nil:
		return milliseconds(time.Since(began)), nil
	case status.CodeOf(err) == status.Unimplemented:
		return 0, TooOld(node)
	default:
		return 0, refuse("holon members lists the nodes and how they are", "node %s cannot call node %s: %s", p.Node.Name, node, silence(err))
	}
}

// TooOld is the error for a node whose release has no moves.
func TooOld(node string) error {
	return refuse("upgrade node "+node+" first", "node %s runs an older release, which cannot move modules", node)
}
