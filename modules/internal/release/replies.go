package release

import (
	"context"

	"holon/modules/internal/storedwork"
)

// replyCounter counts the stored replies that a changed type of replies concerns.
type replyCounter struct{ workCounter }

func (c replyCounter) judge(ctx context.Context, f *Finding) error {
	return c.countUnreadable(ctx, workKind{c.plan.work.replies, repliesOf}, storedwork.Selection{}, f)
}
