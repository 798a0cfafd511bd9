package events

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"

	"holon/transport/contract"
)

// A backup has a node's data as of one instant, and two nodes have two instants. Put back, either side may know more: a subscriber that
// has handled what the log does not have any more, or a log that holds as delivered what its subscriber has forgotten. So both are
// compared whenever either has started. Where they differ, what was missed is delivered again, and what never was is forgotten: the
// subscriber forgets the keys, and hears of each as it is now.
//
// Each restore begins a branch of the log's history, and the next restore may bring another branch back. Two branches that have one event
// in common have all earlier ones in common too. So the comparison begins at the subscriber's checkpoint, and each correction moves that
// checkpoint back, until the log has the event at the checkpoint.

// ComparedLog is a Log that can be compared with what subscribers have handled.
type ComparedLog interface {
	// Resume notes after which event the log goes on. It is called at each start, before events are delivered.
	Resume(ctx context.Context) error
	// Gaps returns the ranges of ids between a start and the next event: the log has nothing there.
	Gaps(ctx context.Context) ([]Gap, error)
	// Delivered returns up to limit deliveries that the subscriber has taken, of events after one and since a time, oldest first.
	Delivered(ctx context.Context, subscriber, after string, since time.Time, limit int) ([]Delivery, error)
	// Again delivers events anew, under a replay id. committed is called as by Append.
	Again(ctx context.Context, subscriber, replay string, of []Delivery, committed func([]Delivery)) error
}

// ComparedInbox is an Inbox that can be compared with the logs of publishers.
type ComparedInbox interface {
	// Latest returns the newest event that a subscriber has handled, "" for none.
	Latest(ctx context.Context, subscriber string) (event string, err error)
	// Missed returns those of the events that a subscriber has not handled.
	Missed(ctx context.Context, subscriber string, events []string) ([]string, error)
	// Heard returns up to limit keys of handled events in the gaps, and Unhear removes the receipts of some keys there.
	Heard(ctx context.Context, subscriber string, gaps []Gap, limit int) (keys []string, err error)
	Unhear(ctx context.Context, subscriber string, gaps []Gap, keys []string) error
}

// SharedInbox is a ComparedInbox that several nodes may have at once.
type SharedInbox interface {
	// Store names what they share, so that a log is compared with it once and not with each node in turn. It is "" for an inbox that one
	// node has alone, which may be another one after each start.
	Store() string
}

// Gap is a range of event ids, without its ends.
type Gap struct {
	After  string `cbor:"1,keyasint"`
	Before string `cbor:"2,keyasint"`
}

// Question is what a log asks a subscriber's side. Its fields are answered one after the other; an empty one asks nothing.
type Question struct {
	// Compared is the run that the log was compared with last: all that the side has handled until now is known to both.
	Compared string `cbor:"5,keyasint,omitempty"`
	// Forget are keys to be forgotten, because of their receipts in the gaps.
	Forget []string `cbor:"1,keyasint,omitempty"`
	// Unhear are keys whose receipts in the gaps are to be removed.
	Unhear []string `cbor:"2,keyasint,omitempty"`
	// Gaps asks for keys that were heard of there.
	Gaps []Gap `cbor:"3,keyasint,omitempty"`
	// Events asks which of them were not handled.
	Events []string `cbor:"4,keyasint,omitempty"`
	// HandledAfter asks for the events after this one that were handled.
	HandledAfter *string `cbor:"6,keyasint,omitempty"`
}

// Reply is what the side answers.
type Reply struct {
	// Run is the side's present run, "" for a subscriber that cannot be compared.
	Run string `cbor:"1,keyasint,omitempty"`
	// Known is where a comparison begins: up to this id, the side has handled the events of the log that it was compared with last.
	Known string `cbor:"2,keyasint,omitempty"`
	// Keys were heard of in the gaps. There may be more.
	Keys []string `cbor:"4,keyasint,omitempty"`
	// Missed are the events that were not handled.
	Missed []string `cbor:"5,keyasint,omitempty"`
	// Shared says that several nodes may have the side's data at once.
	Shared bool `cbor:"6,keyasint,omitempty"`
	// Lists says that the side answers HandledAfter, and Handled is that answer, oldest first. There may be more.
	Lists   bool     `cbor:"7,keyasint,omitempty"`
	Handled []string `cbor:"8,keyasint,omitempty"`
}

// Inquired is a Publisher that brings questions to a subscriber's side.
type Inquired interface {
	Ask(ctx context.Context, subscriber string, q Question) (Reply, error)
}

// StateProvider returns the current state of the keys as events, and none for a key that the module does not have. See modules.Presents.
type StateProvider func(ctx context.Context, keys []string) ([]contract.Fact, error)

// SetStateProvider has the outbox correct subscribers that have heard of what the module's data does not have. It is called before Start.
func (o *Outbox) SetStateProvider(p StateProvider) { o.present = p }

const (
	// currentStatePrefix begins the replay id of messages that tell how things are. Their receipts name no key, or they would be found in gaps.
	// The inbox does not count a receipt with such a replay id as proof that its event was handled.
	currentStatePrefix = "as-is-"
	// comparePageSize is how many keys or events are compared at once, compareRead how many deliveries are read for it: each read looks at
	// all that are open.
	comparePageSize = 500
	compareRead     = 50_000
	// askTimeout bounds a question and its answer. A subscriber's side may have to look through all it has.
	askTimeout = time.Minute
)

// newID returns the id of a run or a replay. NewV7 fails only if crypto/rand does, and that never returns an error.
func newID() string { return uuid.Must(uuid.NewV7()).String() }

// compare compares the log with the subscriber's side, unless that is away or has been compared since either may have gone back. hands are
// those at work on the line; none of them is while keys are corrected.
func (l *line) compare(ctx context.Context, hands *sync.WaitGroup) {
	log := l.outbox.store.compared
	if log == nil || !l.leads() || l.outbox.draining.Load() {
		return
	}
	l.mu.Lock()
	away := l.rest.on()
	l.mu.Unlock()
	if away {
		return
	}
	side := patient{l.outbox.publisher}
	is, err := side.Ask(ctx, l.name, Question{Compared: l.compared})
	if err != nil || is.Run == "" {
		return // it is asked again soon, or cannot be compared
	}
	epoch, err := l.outbox.epoch(ctx)
	if err == nil && (is.Run != l.compared || epoch != l.comparedIn) {
		err = l.correct(ctx, log, side, is, hands)
	}
	if err == nil && is.Lists { // or the checkpoint waits for the upgrade of the subscriber's node
		err = l.setCheckpoint(ctx, epoch)
	}
	if err != nil {
		if ctx.Err() == nil && l.uncompared.again(err) {
			l.outbox.log.WarnContext(ctx, "could not compare a subscriber with the log, trying again", "subscriber", l.name, "err", err)
		}
		return
	}
	l.uncompared.over()
	l.compared, l.comparedIn = is.Run, epoch
}

// correct takes back what the subscriber has and the log does not, and makes up for what it has lost.
func (l *line) correct(ctx context.Context, log ComparedLog, side Inquired, is Reply, hands *sync.WaitGroup) error {
	keys := 0
	takeBack := func(gaps []Gap) error {
		n, err := l.takeBack(ctx, gaps, side, hands)
		keys += n
		return err
	}
	gaps, err := log.Gaps(ctx)
	if err == nil {
		err = takeBack(gaps)
	}
	if err != nil {
		return err
	}
	from := is.Known
	if c := l.outbox.store.checkpoints; c != nil && is.Lists {
		after, err := c.Checkpoint(ctx, logCheckpoint(l.name))
		if err != nil {
			return err
		}
		from = min(from, after)
	}
	for l.outbox.store.finder != nil && is.Lists {
		if err := l.strays(ctx, side, from, takeBack); err != nil {
			return err
		}
		if is, err = side.Ask(ctx, l.name, Question{}); err != nil {
			return err
		}
		if is.Known >= from {
			break
		}
		from = is.Known // a correction has moved the checkpoint back
	}
	if keys > 0 {
		l.outbox.log.WarnContext(ctx, "corrected a subscriber that had handled events which this data does not have: one of them was restored from a backup",
			"subscriber", l.name, "keys", keys)
	}
	return l.makeUp(ctx, log, side, from)
}

// patient gives each question its time.
type patient struct{ Inquired }

func (p patient) Ask(ctx context.Context, subscriber string, q Question) (Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return p.Inquired.Ask(ctx, subscriber, q)
}

// takeBack has the subscriber forget what it has heard of in the gaps, and returns of how many keys.
func (l *line) takeBack(ctx context.Context, gaps []Gap, side Inquired, hands *sync.WaitGroup) (n int, err error) {
	for len(gaps) > 0 {
		heard, err := side.Ask(ctx, l.name, Question{Gaps: gaps})
		if err != nil || len(heard.Keys) == 0 {
			return n, err
		}
		if l.outbox.present == nil {
			return n, fmt.Errorf("%s has heard of what the data of %s does not have, and that module cannot tell how things are: e.g. key %s",
				l.name, l.outbox.module, heard.Keys[0])
		}
		hands.Wait()
		if _, err := side.Ask(ctx, l.name, Question{Gaps: gaps, Forget: heard.Keys}); err != nil {
			return n, err
		}
		if err := l.tell(ctx, gaps[0].After, heard.Keys); err != nil {
			return n, err
		}
		if _, err := side.Ask(ctx, l.name, Question{Gaps: gaps, Unhear: heard.Keys}); err != nil {
			return n, err
		}
		n += len(heard.Keys)
	}
	return 0, nil
}

// tell tells the subscriber how things are, as if it had come to that with an event. The messages take the id of one that the log has or
// had: it is older than all that follows.
func (l *line) tell(ctx context.Context, event string, keys []string) error {
	facts, err := l.outbox.present(ctx, keys)
	if err != nil {
		return fmt.Errorf("find how things are: %w", err)
	}
	var refused []error // one that cannot be taken now keeps none of the others from being told
	for len(facts) > 0 {
		some := facts[:min(len(facts), batchSize)]
		facts = facts[len(some):]
		messages := make([]*message.Message, len(some))
		for i, f := range some {
			data, err := json.Marshal(f.Event)
			if err != nil {
				return fmt.Errorf("encode %s: %w", f.Topic, err)
			}
			e := Event{ID: event, Topic: f.Topic, Key: f.Key, Version: f.Version, Schema: f.Schema, Time: time.Now().UTC(), Data: data}
			if e.ID == "" {
				e.ID = uuid.Nil.String()
			}
			messages[i] = l.message(ctx, &e, currentStatePrefix+newID())
		}
		failures, err := l.publish(ctx, messages)
		refused = append(append(refused, failures...), err)
	}
	if err := errors.Join(refused...); err != nil {
		return fmt.Errorf("tell %s how things are: %w", l.name, err)
	}
	return nil
}

// makeUp delivers again what the subscriber had taken and does not know any more.
func (l *line) makeUp(ctx context.Context, log ComparedLog, side Inquired, from string) error {
	missed, _, err := l.missed(ctx, log, side, from)
	if err != nil || len(missed) == 0 {
		return err
	}
	// Its data is an older one. Events are not handled in the order of their ids, so all that is kept is looked through.
	replay, n := newID(), 0
	for after, more := "", true; more; {
		page, last, err := l.missed(ctx, log, side, after)
		if err != nil {
			return err
		}
		if len(page) > 0 {
			if err := log.Again(ctx, l.name, replay, page, l.outbox.deliver); err != nil {
				return err
			}
		}
		n, after, more = n+len(page), last, last != ""
	}
	l.outbox.log.WarnContext(ctx, "a subscriber has lost events that it had handled, and gets them again: it was restored from a backup",
		"subscriber", l.name, "events", n)
	return nil
}

// missed returns the deliveries that the subscriber has taken and does not know, of as many events after one as are read at once, or of as
// many reads as it takes to find some; and the last event that it looked at, "" at the end.
func (l *line) missed(ctx context.Context, log ComparedLog, side Inquired, after string) (found []Delivery, last string, err error) {
	since := time.Now().Add(-l.outbox.settings.Keep) // of older ones there may be no receipts any more
	for len(found) == 0 {
		done, err := log.Delivered(ctx, l.name, after, since, compareRead)
		if err != nil || len(done) == 0 {
			return nil, "", err
		}
		after = done[len(done)-1].EventID
		for some := range slices.Chunk(done, comparePageSize) {
			ids := make([]string, len(some))
			for i, d := range some {
				ids[i] = d.EventID
			}
			reply, err := side.Ask(ctx, l.name, Question{Events: ids})
			if err != nil {
				return nil, "", err
			}
			for _, d := range some {
				if slices.Contains(reply.Missed, d.EventID) {
					found = append(found, d)
				}
			}
		}
	}
	return found, after, nil
}
