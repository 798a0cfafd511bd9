package delivery

import (
	"context"
	"log/slog"
	"os"
	"time"

	"holon/transport/runtime/delivery/model"
)

const (
	// stagedBatchSize limits how many staged events one transaction moves into the log.
	stagedBatchSize = 256
	// After it has moved events, a node looks for more after minStagedPause. The pause doubles while it finds none, and the node stops
	// looking when the pause exceeds maxStagedPause.
	minStagedPause = 20 * time.Millisecond
	maxStagedPause = 200 * time.Millisecond
)

// PrefixVariable is the environment variable of the setting database_prefix.
const PrefixVariable = "HOLON_DATABASE_PREFIX"

// PrefixOfPublishIn returns the prefix of the schemas into which events.PublishIn inserts. Its process may run no node, and so has no
// settings but its environment.
func PrefixOfPublishIn() string { return os.Getenv(PrefixVariable) }

// stagedEventMover moves staged events into a module's log, from where they are delivered like any others.
//
// [PublishIn] cannot write to the log itself. It does not know the subscribers, it cannot notify watchers after the commit, and its
// transaction may stay open for longer than the relay and the repair after a restore allow. So it inserts a row into a staging table.
// In a module with a staged topic, Outbox.Publish and the timers stage their events too, because they would otherwise overtake that row.
//
// Any node may move events, under a lock, so a topic that one release lacks is moved by a node of another. A full backlog does not stop
// the mover: the events are committed already, and would only be withheld from the subscribers that keep up.
type stagedEventMover struct {
	// store is nil on SQLite.
	store       model.StagingPort
	topics      []string
	log         *slog.Logger
	isDraining  func() bool
	subscribers func(*model.Event) []string
	committed   func(*model.Event, []model.Delivery)
}

// run moves events until ctx ends. It sends no statement while the module is idle.
func (m *stagedEventMover) run(ctx context.Context) {
	if m.store == nil {
		return
	}
	outage := model.NewOutageLogger(m.log, "staged events are published again")
	for pause := 2 * maxStagedPause; ; {
		var lookAgain <-chan time.Time
		if pause <= maxStagedPause {
			lookAgain = time.After(pause)
			pause = max(2*pause, minStagedPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.store.Found():
		case <-lookAgain:
		}
		if m.isDraining() {
			continue
		}
		moved, err := m.store.MoveToLog(ctx, m.topics, stagedBatchSize, m.subscribers, m.committed)
		outage.RecordResult(ctx, "could not publish staged events, trying again", err)
		if moved == stagedBatchSize {
			pause = 0
		} else if moved > 0 {
			pause = minStagedPause
		}
	}
}
