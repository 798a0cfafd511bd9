package events

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holon/transport/contract"
)

// Forget lets holon correct a subscriber's data after its module, or the module that it subscribes to, was restored from a backup. forget
// must delete all that the subscriber keeps about the keys. The subscriber then gets the current state of each key that still exists.
// forget uses transactions of its own, and may be called again for the same keys.
//
// The subscriber must be Replayable, and all its topics must be of one module.
func Forget(forget func(ctx context.Context, keys []string) error) Handler {
	return Handler{forget: forget}
}

// validateForget refuses a subscriber that is not as it declares, or could not tell whose keys it forgets.
func validateForget(s contract.Subscriber, hasForget bool) error {
	switch {
	case s.Forgets && !hasForget:
		return fmt.Errorf("subscriber %q declares that it forgets and has no handler for that (events.Forget)", s.Name)
	case hasForget && !s.Forgets:
		return fmt.Errorf("subscriber %q has events.Forget and does not declare it (Forgets)", s.Name)
	case hasForget && !s.Replayable:
		return fmt.Errorf("subscriber %q has events.Forget and is not Replayable: it would hear of things again", s.Name)
	case !hasForget:
		return nil
	}
	for _, t := range s.Topics {
		if t.Info().Module() != s.Topics[0].Info().Module() {
			return fmt.Errorf("subscriber %q has events.Forget and listens to several modules: a key could be any of theirs", s.Name)
		}
	}
	return nil
}

// asked answers questions for a subscriber.
type asked struct {
	subscriber string
	inbox      inboxStore
	forget     func(context.Context, []string) error
	// run is Reply's. On a server it names the store. The epoch and the time of the last correction are added to it.
	run string

	mu sync.Mutex
	// known is Reply's, for an inbox without checkpoints.
	known string
}

// newAsked returns nil for a subscriber that cannot be compared. It is called before the subscriber hears anything.
func (h *subscriberHandler) newAsked(ctx context.Context) (*asked, error) {
	inbox := h.intake.inbox
	if h.forget == nil || inbox.compared == nil {
		return nil, nil
	}
	a := &asked{subscriber: h.subscriber.Name, inbox: inbox, forget: h.forget, run: newID()}
	if inbox.named != nil && inbox.named.Store() != "" {
		a.run = inbox.named.Store()
	}
	return a, a.noteKnown(ctx, "")
}

// noteKnown notes the newest event that was handled, as Reply.Known. epoch is as for SetCheckpoint.
func (a *asked) noteKnown(ctx context.Context, epoch string) error {
	latest, err := a.inbox.compared.Latest(ctx, a.subscriber)
	switch {
	case err != nil:
		return err
	case a.inbox.checkpoints != nil:
		return a.inbox.checkpoints.SetCheckpoint(ctx, inboxCheckpoint(a.subscriber), latest, epoch)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = latest
	return nil
}

// state answers what is told in reply to every question.
func (a *asked) state(ctx context.Context, compared string) (r Reply, epoch string, err error) {
	checkpoints := a.inbox.checkpoints
	r.Run, r.Shared, r.Lists = a.run, a.inbox.shared, a.inbox.lister != nil
	if checkpoints != nil {
		if epoch, err = checkpoints.Epoch(ctx); err != nil {
			return r, "", err
		}
		corrected, err := checkpoints.Checkpoint(ctx, correctionCheckpoint(a.subscriber))
		if err != nil {
			return r, "", err
		}
		r.Run += "/" + epoch + "/" + corrected
	}
	if compared == r.Run {
		if err := a.noteKnown(ctx, epoch); err != nil {
			return r, "", err
		}
	}
	if checkpoints != nil {
		r.Known, err = checkpoints.Checkpoint(ctx, inboxCheckpoint(a.subscriber))
		return r, epoch, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	r.Known = a.known
	return r, "", nil
}

// rewind records that the subscriber is about to forget keys, because the log that asks may stop at any step and another may take its place.
// It also changes the run, so that a log which is running elsewhere compares again.
func (a *asked) rewind(ctx context.Context, q Question, epoch string) error {
	inbox := a.inbox.rewinder
	if inbox == nil {
		return nil
	}
	id := newID()
	if err := inbox.SetCheckpoint(ctx, correctionCheckpoint(a.subscriber), id, epoch); err != nil {
		return err
	}
	return inbox.Rewind(ctx, a.subscriber, inboxCheckpoint(a.subscriber), currentStatePrefix+id, q.Gaps, q.Forget)
}

func (a *asked) answer(ctx context.Context, q Question) (Reply, error) {
	r, epoch, err := a.state(ctx, q.Compared)
	if err != nil {
		return r, err
	}
	if r.Lists && q.HandledAfter != nil {
		if r.Handled, err = a.inbox.lister.Handled(ctx, a.subscriber, *q.HandledAfter, comparePageSize); err != nil {
			return r, err
		}
	}
	if len(q.Forget) > 0 {
		if err = a.rewind(ctx, q, epoch); err == nil {
			err = a.forget(ctx, q.Forget)
		}
		if err != nil {
			return r, fmt.Errorf("have %s forget: %w", a.subscriber, err)
		}
	}
	if len(q.Unhear) > 0 {
		return r, a.inbox.compared.Unhear(ctx, a.subscriber, q.Gaps, q.Unhear)
	}
	if len(q.Gaps) > 0 {
		if r.Keys, err = a.inbox.compared.Heard(ctx, a.subscriber, q.Gaps, comparePageSize); err != nil {
			return r, err
		}
	}
	if len(q.Events) > 0 {
		if r.Missed, err = a.inbox.compared.Missed(ctx, a.subscriber, q.Events); err != nil {
			return r, err
		}
	}
	return r, nil
}

// respond answers a question. The intake waits for that when it stops, as it does for a job.
func (h *subscriberHandler) respond(ctx context.Context, q Question) (Reply, error) {
	if h.responder == nil {
		return Reply{}, nil
	}
	if !h.intake.begin() {
		return Reply{}, fmt.Errorf("ask %s: %w", h.subscriber.Name, ErrNobody)
	}
	defer h.intake.working.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.intake.stopped, cancel)()
	return h.responder.answer(ctx, q)
}

// attach has Since and Ask answered for a subscriber of this process, until detach. A second one of the same name changes nothing:
// Subscribe refuses it.
func (l *Local) attach(h *subscriberHandler, since map[string]time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if name := h.subscriber.Name; l.responders[name] == nil {
		l.responders[name], l.since[name] = h, since
	}
}

func (l *Local) detach(h *subscriberHandler) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if name := h.subscriber.Name; l.responders[name] == h {
		delete(l.responders, name)
		delete(l.since, name)
	}
}

// Ask answers for a subscriber that has a subscription here, ErrNobody for others.
func (l *Local) Ask(ctx context.Context, subscriber string, sub Question) (Reply, error) {
	l.mu.RLock()
	h, subscribed := l.responders[subscriber], l.subscriptions[subscriber] != nil
	l.mu.RUnlock()
	if h == nil || !subscribed {
		return Reply{}, fmt.Errorf("ask %s: %w", subscriber, ErrNobody)
	}
	return h.respond(ctx, sub)
}

// Ask brings the question to where the subscriber runs, in a batch without messages. Nodes of earlier releases answer nothing.
func (d *Direct) Ask(ctx context.Context, subscriber string, q Question) (Reply, error) {
	r, err := d.local.Ask(ctx, subscriber, q)
	if d.transport == nil || !errors.Is(err, ErrNobody) {
		return r, err
	}
	raw, err := encodeReconcileRequest(q)
	if err != nil {
		return Reply{}, err
	}
	resp, err := roundTrip(ctx, subscriber, raw, d.transport.Carry)
	switch {
	case errors.Is(err, ErrFirstRelease):
		return Reply{}, nil
	case err != nil || resp.Reconcile == nil:
		return Reply{}, err
	}
	return *resp.Reconcile, nil
}
