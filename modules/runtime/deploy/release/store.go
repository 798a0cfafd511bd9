package release

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/replies"
	"holon/modules/runtime/work/scheduler"
	"holon/modules/runtime/work/storedwork"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/status"
)

// Store holds the record of one module's database while the module runs. It implements model.History. A [Deploy] opens the database and
// fills in the record.
type Store struct {
	db      *moduledb.DB
	data    migrate.Unopened
	queries *moduledb.Queries[sqlconn.DBTX]
	topics  []string
	work    storedWork
	// schedules has the time zone and cron expression of each schedule.
	schedules map[string]string

	// Flows is nil unless the module has flows. It is set before the deploy.
	Flows *flow.Store

	record atomic.Pointer[record]
	// Takeover is the module's background worker that finishes a rolling deploy.
	Takeover Takeover
}

// NewStore returns the Store of a database that is not open yet. topics are those of the module's contract.
func NewStore(db *moduledb.DB, topics []contract.AnyTopic) *Store {
	s := &Store{db: db, data: db.Unopened(db.Module())}
	s.work.EventLog = eventlog.StoredWork(db)
	s.queries = moduledb.BindReadCommitted(db, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
	for _, t := range topics {
		s.topics = append(s.topics, t.Info().Name)
	}
	s.record.Store(&record{declared: new(Declarations)})
	s.Takeover.store = s
	return s
}

// Module returns the name of the module.
func (s *Store) Module() string { return s.db.Module() }

// Number returns the position of the running release among the program's releases, in the order of their first starts. The first is 1.
func (s *Store) Number() int { return s.record.Load().number() }

// AddReplies lets the module's stored replies know about other releases, and a deploy count the replies.
func (s *Store) AddReplies(stored *replies.Store) {
	s.work.replies = stored.StoredWork()
	methods := func() map[string]shape.Call { return s.record.Load().declared.Modules[s.Module()].Methods }
	digest := sync.OnceValue(func() string { return shape.Digest(methods()) }) // no reply is stored before the deploy
	calls := func() replies.History {
		h := s.record.Load().Calls
		h.Running = methods()
		h.Digest = digest()
		return h
	}
	stored.SetHistory(calls, s.removedReplyFields)
}

// removedReplyFields returns the fields that a release has removed from a type of replies.
func (s *Store) removedReplyFields(reply reflect.Type) (removed []string) {
	r := s.record.Load()
	for subject, paths := range r.Removed {
		if strings.HasSuffix(subject, " reply") && r.declared.types[subject] == reply {
			removed = append(removed, paths...)
		}
	}
	return removed
}

// AddSchedules lets the module's schedules keep their rows when they are renamed.
func (s *Store) AddSchedules(scheduler *scheduler.Scheduler, schedules []schedule.Schedule) {
	s.schedules = make(map[string]string)
	for _, e := range schedules {
		s.schedules[e.Name] = e.Zone + " " + e.Cron
	}
	scheduler.StoreUnder(func(name string) string {
		if recorded, ok := s.record.Load().Schedules[name]; ok {
			return recorded.StoredAs
		}
		return name
	})
}

// Fields returns what the record knows about the fields of earlier releases.
func (s *Store) Fields() shape.History { return s.record.Load().History }

// RemovedFields implements model.History.
func (s *Store) RemovedFields(topic string) []string { return s.record.Load().Removed[topic] }

// Recipients implements model.History.
func (s *Store) Recipients(topic string, subscribers []string) []string {
	for _, m := range s.record.Load().Moves {
		if m.Topic != topic {
			continue
		}
		i := slices.IndexFunc(subscribers, m.has)
		if i >= 0 && subscribers[i] != m.Current {
			subscribers = slices.Clone(subscribers)
			subscribers[i] = m.Current
		}
	}
	return subscribers
}

// OtherNames implements model.History.
func (s *Store) OtherNames(subscriber, topic string) (names []string, lastID string) {
	for _, m := range s.record.Load().Moves {
		if m.Topic == topic && m.has(subscriber) {
			return without(m.Names, []string{subscriber}), m.LastID
		}
	}
	return nil, ""
}

// Substitutes implements storedwork.Substitutions. A handler that this release has too does other work, so it is no substitute.
func (s *Store) Substitutes(subscriber, topic string) (substitutes []string) {
	r := s.record.Load()
	isDeclared := func(name string) bool { return slices.Contains(r.declared.Topics[topic].Subscribers, name) }
	wasReplaced := false
	for _, replaced := range r.Replaced[topic] {
		names, _ := s.OtherNames(replaced, topic)
		names = append(names, replaced)
		if slices.Contains(names, subscriber) {
			wasReplaced = true
		} else if !slices.ContainsFunc(names, isDeclared) {
			substitutes = append(substitutes, names...)
		}
	}
	if !wasReplaced {
		return nil
	}
	return substitutes
}

// HasHandled implements model.History.
func (s *Store) HasHandled(ctx context.Context, r model.Receipt) (bool, error) {
	module := s.moduleWithReceiptsOf(r.Subscriber)
	handling, err := s.findReceipt(ctx, module, r)
	switch {
	case err != nil:
		return false, status.New(status.Unavailable, "", "cannot find out whether %s has handled the event: %v", r.Subscriber, err)
	case handling == storedwork.Unknown && r.Replay == "":
		return false, status.New(status.Unavailable, "", "%s may have handled the event: put the data of module %s on this node, or drop the event", r.Subscriber, module)
	case handling == storedwork.Running:
		return false, status.New(status.Unavailable, "", "%s of another release is still working on the event", r.Subscriber)
	}
	return handling == storedwork.Handled, nil
}

// asOwner returns a context whose statements run as the node's role, and not as a tenant.
func (s *Store) asOwner(ctx context.Context) context.Context { return s.db.Tenant().All().With(ctx) }

// moduleWithReceiptsOf returns the module whose data has a subscriber's receipts. Those of a renamed module are in this module's database.
func (s *Store) moduleWithReceiptsOf(subscriber string) string {
	module := moduleOf(subscriber)
	if slices.Contains(s.record.Load().FormerNames, module) || !store.IsModule(module) {
		return s.Module()
	}
	return module
}

// findReceipt looks into the inbox of a module. The connections of this module reach it, unless it is another SQLite file.
func (s *Store) findReceipt(ctx context.Context, module string, r model.Receipt) (handling storedwork.Handling, err error) {
	ctx = s.asOwner(ctx)
	source := s.db.Unopened(module)
	find := func(conn sqlconn.DBTX) (err error) {
		handling, err = s.work.Inbox.Find(ctx, storedwork.In(source, conn), r)
		return err
	}
	if module == s.Module() || s.db.Shared() {
		err = s.queries.Read(ctx, func(_ context.Context, conn sqlconn.DBTX) error { return find(conn) })
	} else {
		err = source.Read(ctx, find)
	}
	return handling, err
}
