package events

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// NewOutbox, NewConsumer and NewDirect take the least that works: a watermill Publisher or Subscriber, a Log, an Inbox, a Carrier. They find
// out once what else each value can do. No other code asks a value for its type.

// Store is all that an Outbox and an Intake use of a module's database. They also take a plain Log or Inbox, and log what they then
// do without.
type Store interface {
	Log
	Inbox
	// Catching up a new subscriber.
	Latecomer
	Listener
	// The comparison after a restore.
	ComparedLog
	ComparedInbox
	// Timers.
	TimedLog
	timerCounter
	// Running a job only once.
	JobInbox
	// A database that several nodes share.
	PolledLog
	SharedInbox
	Checkpointed
	lastAppender
}

// timerCounter is a TimedLog that counts its timers up to most, and tells when the next one is due.
type timerCounter interface {
	CountTimers(ctx context.Context, most int) (int, time.Time, error)
}

// lastAppender is a Log that can give an event its id as late as the commit.
type lastAppender interface {
	AppendLast(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error
}

// skipper is a Log that finds a subscriber's next open delivery without returning those of others.
type skipper interface {
	Skip(ctx context.Context, subscriber string, after int64) (upTo int64, err error)
}

// logStore is a Log with the other parts of Store that an Outbox uses. A part that the log lacks is nil.
type logStore struct {
	Log
	latecomer Latecomer
	compared  ComparedLog
	timed     TimedLog
	counter   timerCounter
	trimmed   trimmedLog
	skipper   skipper
	// finder is for Checkpointed.Unknown.
	finder Checkpointed
	// These are also nil for a log in a file.
	shared      SharedLog
	polled      PolledLog
	checkpoints Checkpointed
	last        lastAppender
}

func adaptLog(log Log, m *missing) logStore {
	s := logStore{
		Log:       log,
		latecomer: optional[Latecomer](log, nil, m, catchingUp),
		compared:  optional[ComparedLog](log, nil, m, comparison),
		timed:     optional[TimedLog](log, nil, m, "timers"),
		counter:   optional[timerCounter](log, nil, nil),
		trimmed:   optional[trimmedLog](log, nil, nil),
		skipper:   optional[skipper](log, nil, nil),
		finder:    withCheckpoints(log),

		shared:      ifShared[SharedLog](log),
		checkpoints: ifShared[Checkpointed](log),
	}
	if s.shared != nil {
		s.polled, s.last = ifShared[PolledLog](log), optional[lastAppender](log, nil, nil)
	}
	return s
}

// inboxStore is an Inbox with the other parts of Store that an Intake uses. A part that the inbox lacks is nil.
type inboxStore struct {
	Inbox
	listener Listener
	compared ComparedInbox
	jobs     JobInbox
	named    SharedInbox
	// lister is for Checkpointed.Handled, which every file answers too.
	lister, checkpoints Checkpointed
	rewinder            rewinder
	// shared says that a server keeps the inbox.
	shared bool
}

func adaptInbox(inbox Inbox, m *missing) inboxStore {
	return inboxStore{
		Inbox:    inbox,
		listener: optional[Listener](inbox, nil, m, catchingUp),
		compared: optional[ComparedInbox](inbox, nil, m, comparison),
		jobs:     optional[JobInbox](inbox, nil, m, "the check that a job is not prepared twice"),
		named:    optional[SharedInbox](inbox, nil, nil),
		lister:   optional[Checkpointed](inbox, nil, nil),
		rewinder: optional[rewinder](inbox, nil, nil),

		checkpoints: withCheckpoints(inbox),
		shared:      ifShared[SharedLog](inbox) != nil,
	}
}

// The features that need the help of all four: log, publisher, source and inbox.
const (
	catchingUp = "catching up a new subscriber"
	comparison = "the comparison after a restore"
)

// optional returns value as a T. If it is none, it returns otherwise, and adds the feature that is lost to m, unless that is nil.
func optional[T any](value any, otherwise T, m *missing, features ...string) T {
	if t, ok := value.(T); ok {
		return t
	}
	if m != nil {
		m.add(fmt.Sprintf("%T", value), features)
	}
	return otherwise
}

// ifShared returns store as a T if it is one and several nodes share it, and nil if not.
func ifShared[T interface{ Shared() bool }](store any) (none T) {
	if t, ok := store.(T); ok && t.Shared() {
		return t
	}
	return none
}

// withCheckpoints returns store if all methods of Checkpointed work on it, and nil if not.
func withCheckpoints(store any) Checkpointed {
	return cmp.Or[Checkpointed](optional[rewinder](store, nil, nil), ifShared[Checkpointed](store))
}

// missing collects the features that an outbox or an intake does without, and the types that are the reason.
type missing struct{ features, types []string }

func (m *missing) add(typ string, features []string) {
	m.features, m.types = append(m.features, features...), append(m.types, typ)
}

// warn logs them, if there are any.
func (m *missing) warn(log *slog.Logger, module, hint string) {
	if len(m.features) == 0 || log == nil {
		return
	}
	list := func(all []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(all))), "; ")
	}
	log.Warn("events are delivered without some features", "module", module, "without", list(m.features), "types", list(m.types), "hint", hint)
}
