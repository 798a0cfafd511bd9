package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"uuid"

	"holon/transport/runtime/delivery/model"
)

// Responder tells a publishing node which events a subscriber has handled, and executes that node's repair requests. The publishing
// node's Reconciler sends these requests after a restore from a backup.
type Responder struct {
	subscriber string
	inbox      *model.Ports
	forget     func(ctx context.Context, keys []string) error
	// runPrefix identifies the subscriber's database, and begins the version that each response reports (ReconcileResponse.Run). On
	// PostgreSQL it is the database's id. On SQLite it is a new id at each start, because the file may have been replaced.
	runPrefix string
}

// NewResponder returns a Responder, which lets publishers repair a subscriber after a restore from a backup. forget is the
// subscriber's modules.Forget handler. Call NewResponder before the subscriber handles any event.
func NewResponder(ctx context.Context, subscriber string, inbox *model.Ports, forget func(context.Context, []string) error) (*Responder, error) {
	r := &Responder{subscriber: subscriber, inbox: inbox, forget: forget, runPrefix: cmp.Or(inbox.Reconcile.StoreID(), uuid.NewV7().String())}
	return r, r.setCheckpointToNewestEvent(ctx, "")
}

// Respond executes a publishing node's request to read or repair the subscriber's record of handled events.
func (r *Responder) Respond(ctx context.Context, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	resp, epoch, err := r.describeInbox(ctx, req.Compared)
	if err != nil {
		return resp, err
	}
	if req.HandledAfter != nil {
		if resp.Handled, err = r.inbox.Reconcile.Handled(ctx, r.subscriber, *req.HandledAfter, pageSize); err != nil {
			return resp, err
		}
	}
	if len(req.Forget) > 0 {
		if err := r.callForgetHandler(ctx, req, epoch); err != nil {
			return resp, fmt.Errorf("call the Forget handler of %s: %w", r.subscriber, err)
		}
	}
	if len(req.DeleteReceipts) > 0 {
		return resp, r.inbox.Reconcile.DeleteReceiptsInGaps(ctx, r.subscriber, req.Gaps, req.DeleteReceipts)
	}
	if len(req.Gaps) > 0 {
		if resp.Keys, err = r.inbox.Reconcile.HandledKeysInGaps(ctx, r.subscriber, req.Gaps, pageSize); err != nil {
			return resp, err
		}
	}
	if len(req.Events) > 0 {
		resp.Missed, err = r.inbox.Reconcile.Missed(ctx, r.subscriber, req.Events)
	}
	return resp, err
}

// describeInbox fills the fields that every response has, such as the version of the subscriber's record of handled events (its
// inbox).
//
// comparedVersion is the version that the publisher has last compared with its log. If that version is still current, both sides agree.
// describeInbox then stores that the next comparison can start at the newest handled event.
func (r *Responder) describeInbox(ctx context.Context, comparedVersion string) (resp model.ReconcileResponse, epoch string, err error) {
	if epoch, err = r.inbox.Reconcile.Epoch(ctx); err != nil {
		return resp, "", err
	}
	corrected, err := r.inbox.Reconcile.Checkpoint(ctx, lastRepairCheckpointName(r.subscriber))
	if err != nil {
		return resp, "", err
	}
	resp = model.ReconcileResponse{Run: r.runPrefix + "/" + epoch + "/" + corrected, Lists: true}
	if comparedVersion == resp.Run {
		if err := r.setCheckpointToNewestEvent(ctx, epoch); err != nil {
			return resp, "", err
		}
	}
	resp.Known, err = r.inbox.Reconcile.Checkpoint(ctx, inboxCheckpointName(r.subscriber))
	return resp, epoch, err
}

// setCheckpointToNewestEvent stores the id of the newest handled event. After a restore from a backup, the search for differences to the
// publisher's log starts at that id.
//
// Pass an earlier result of model.ReconcilePort.Epoch as epoch. If the database may have been restored since that call, nothing is stored.
// If epoch is empty, an existing id is left unchanged.
func (r *Responder) setCheckpointToNewestEvent(ctx context.Context, epoch string) error {
	latest, err := r.inbox.Reconcile.Latest(ctx, r.subscriber)
	if err != nil {
		return err
	}
	return r.inbox.Reconcile.SetCheckpoint(ctx, inboxCheckpointName(r.subscriber), latest, epoch)
}

// callForgetHandler calls the subscriber's modules.Forget handler, which deletes the subscriber's data for the requested keys.
//
// It first records in the database that a repair has begun. That is necessary because the publisher may stop at any step, and return
// with a log from another backup. The record also changes the version that responses report, so every other publishing node checks the
// subscriber again.
func (r *Responder) callForgetHandler(ctx context.Context, req model.ReconcileRequest, epoch string) error {
	id := uuid.NewV7().String()
	if err := r.inbox.Reconcile.SetCheckpoint(ctx, lastRepairCheckpointName(r.subscriber), id, epoch); err != nil {
		return err
	}
	if err := r.inbox.Reconcile.Rewind(ctx, r.subscriber, inboxCheckpointName(r.subscriber), CurrentStatePrefix+id, req.Gaps, req.Forget); err != nil {
		return err
	}
	return r.forget(ctx, req.Forget)
}
