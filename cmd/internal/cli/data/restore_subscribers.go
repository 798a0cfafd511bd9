package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/contract"
)

// unrestoredModules are the modules that keep their current data while others are restored from a backup. They may run on any node.
// The methods find the events that are lost or repeated because the restored modules go back in time.
type unrestoredModules struct {
	program program.Program
	modules []string
	// eventRetention is how long delivered events are kept: the setting delivery.keep.
	eventRetention time.Duration
}

// newUnrestoredModules returns all of the program's modules except the restored ones. The result may include modules that run nowhere,
// because the cluster cannot be queried during a restore.
func newUnrestoredModules(p program.Program, restored []string, eventRetention time.Duration) unrestoredModules {
	return unrestoredModules{program: p, eventRetention: eventRetention, modules: slices.DeleteFunc(p.ModuleNames(), func(name string) bool { return slices.Contains(restored, name) })}
}

// extraReceiptRetention is how much longer receipts are kept than events. A receipt is a subscriber's record that it has handled an
// event.
const extraReceiptRetention = 24 * time.Hour

// checkNoDuplicateDeliveries returns an error if the restore could make a subscriber handle an event twice.
//
// Events that were undelivered at the time of the backup are sent again after a restore. A subscriber normally skips the duplicates,
// because it remembers which events it has handled. But it remembers them only for a limited time, and the backup may be older.
func (o unrestoredModules) checkNoDuplicateDeliveries(m backup.Manifest, restored []string, now time.Time) error {
	if now.Sub(m.TakenAt) < o.eventRetention+extraReceiptRetention {
		return nil
	}
	for _, s := range m.Stores {
		subscribers := o.subscribersOf(s.Module)
		if slices.Contains(restored, s.Module) && s.Summary["open"] > 0 && len(subscribers) > 0 {
			next := "restore all modules together: leave out --only"
			if slices.ContainsFunc(subscribers, func(l string) bool { return !slices.Contains(m.Modules(), l) }) {
				next = "restore the other modules too, on their nodes, from backups of that time; then this one with --redeliver"
			}
			return exit.Errorf(next, "the backup has %s of %s that had not reached %s. They may have been handled since then, and would take effect "+
				"twice: a module remembers what it has handled for delivery.keep and 24h, and the backup is older",
				terminal.Plural(int(s.Summary["open"]), "delivery", "deliveries"), s.Module, strings.Join(subscribers, ", "))
		}
	}
	return nil
}

// subscriberAheadOfBackup is a subscriber that has, or may have, handled events that are missing from the backup.
type subscriberAheadOfBackup struct {
	Subscriber string `json:"subscriber"`
	// Publishers are the restored modules whose events the subscriber receives.
	Publishers []string `json:"of"`
	// Events counts the events that the subscriber has handled and the backup lacks. If AtMost is true, this is an upper bound,
	// because it may include events from modules that are not restored.
	Events int  `json:"events,omitempty"`
	AtMost bool `json:"at_most,omitempty"`
	// Unknown is the reason why the events could not be counted, or "".
	Unknown string `json:"unknown,omitempty"`
	// Corrected is true if the running nodes will automatically make the subscriber forget the events that the backup lacks. Restored
	// is true if the subscriber's own module is restored too.
	Corrected bool `json:"corrected"`
	Restored  bool `json:"restored,omitempty"`
}

// subscribersAheadOfBackup returns the subscribers that have already handled events which the backup lacks. The backup's files are in
// the folder backupDir. The events can be counted only for a subscriber whose database is in dataDir.
//
// The result omits a restored subscriber to which events can safely be replayed. Such a subscriber changes only its own data, which
// the restore resets. It also omits one that erases stored replies, which does no harm to an account that returns.
func (o unrestoredModules) subscribersAheadOfBackup(ctx context.Context, backupDir string, m backup.Manifest, dataDir string, now time.Time) (found []subscriberAheadOfBackup) {
	for _, module := range o.program.Modules {
		for _, s := range module.Subscribers {
			a := subscriberAheadOfBackup{Subscriber: s.Name, Corrected: s.Forgets, Restored: !slices.Contains(o.modules, module.Name)}
			sources := publishersOf(s)
			a.Publishers = slices.DeleteFunc(slices.Clone(sources), func(source string) bool {
				return source == module.Name || slices.Contains(o.modules, source) || !slices.Contains(m.Modules(), source)
			})
			if len(a.Publishers) == 0 || module.IsReplyEraser(s) || a.Restored && s.Replayable {
				continue
			}
			a.AtMost = len(sources) > 1
			switch err := a.countEventsAfterBackup(ctx, backupDir, dataDir, module.Name); {
			case errors.Is(err, fs.ErrNotExist) && a.Restored:
				a.Unknown = fmt.Sprintf("%s had no file of %s before the restore", dataDir, module.Name)
			case errors.Is(err, fs.ErrNotExist):
				a.Unknown = fmt.Sprintf("%s has no file of %s; its data may be on another node or on a database server", dataDir, module.Name)
			case err != nil:
				a.Unknown = err.Error()
			case now.Sub(m.TakenAt) >= o.eventRetention+extraReceiptRetention:
				a.Events, a.Unknown = 0, "its records of handled events do not reach back that far"
			case a.Events == 0:
				continue
			}
			found = append(found, a)
		}
	}
	return found
}

// countEventsAfterBackup sets a.Events to the number of events that the subscriber has handled and the backup lacks. It counts from
// the publisher's last event in the backup. With several publishers, it counts from the earliest such event.
func (a *subscriberAheadOfBackup) countEventsAfterBackup(ctx context.Context, backupDir, dataDir, module string) error {
	ends := make([]string, len(a.Publishers))
	for i, source := range a.Publishers {
		err := sqlite.View(ctx, filepath.Join(backupDir, store.FileOf(source)), source, func(ctx context.Context, db sqlconn.DBTX) (err error) {
			ends[i], err = eventlog.LastEventID(ctx, db)
			return err
		})
		if err != nil {
			return err
		}
	}
	return sqlite.Peek(ctx, dataDir, module, func(ctx context.Context, db sqlconn.DBTX) (err error) {
		a.Events, err = eventlog.HandledAfter(ctx, db, a.Subscriber, slices.Min(ends))
		return err
	})
}

// writeEventReplayAdvice prints how to make the restored modules consistent with the other modules again.
//
// Some subscribers can forget events that a restore has undone, and the running nodes correct those automatically. For any other
// restored subscriber, the advice is to replay the events since the backup.
//
// The replay starts one minute before the backup, or before its oldest undelivered event if that is earlier. Repeating some events is
// harmless, because a handler that allows replays skips the events that it already has.
func (o unrestoredModules) writeEventReplayAdvice(w io.Writer, m backup.Manifest, restored []string, now time.Time) {
	since := m.TakenAt
	for _, s := range m.Stores {
		if oldest, ok := s.Summary["oldest_open_us"]; ok && time.UnixMicro(oldest).Before(since) {
			since = time.UnixMicro(oldest)
		}
	}
	since = since.Add(-time.Minute).UTC()
	var otherModules, compared, replays []string
	behind := false // true if a restored subscriber has lost the effects of an unrestored module's events
	for _, module := range o.program.Modules {
		for _, s := range module.Subscribers {
			isRestored := slices.Contains(restored, module.Name)
			sources := restored
			if isRestored {
				sources = o.modules
			}
			sources = slices.DeleteFunc(slices.Clone(sources), func(source string) bool { return !subscribesTo(s, source) })
			switch {
			case len(sources) == 0:
				continue
			case s.Forgets:
				compared = append(compared, s.Name)
			case !isRestored:
				continue
			case s.Replayable:
				replays = append(replays, fmt.Sprintf("  holon events replay --subscriber %s --since %s", s.Name, since.Format(time.RFC3339)))
			default:
				replays = append(replays, "  "+s.Name+": no replay is possible, as its effects would happen again")
			}
			if behind = behind || isRestored; isRestored {
				otherModules = append(otherModules, sources...)
			} else {
				otherModules = append(otherModules, module.Name)
			}
		}
	}
	if len(otherModules) > 0 {
		slices.Sort(otherModules)
		fmt.Fprintf(w, "\nThe data of %s is from another time than the backup.\n", strings.Join(slices.Compact(otherModules), ", "))
	}
	if len(compared) > 0 {
		fmt.Fprintf(w, "When the nodes run, they compare what these subscribers have handled with the other modules, and correct it: %s. The log shows the result.\n", strings.Join(compared, ", "))
	}
	if len(replays) > 0 {
		fmt.Fprintf(w, "When the node runs, replay the events that these subscribers had handled since the backup:\n%s\n", strings.Join(replays, "\n"))
	}
	if oldest := now.Add(-o.eventRetention); behind && since.Before(oldest) {
		fmt.Fprintf(w, "Delivered events are kept for %s: those from %s to %s are gone, and their effects are missing.\n",
			o.eventRetention, since.Format(time.RFC3339), oldest.UTC().Format(time.RFC3339))
	}
}

// writeDataLossWarning prints which writes a restore loses, and which subscribers have already acted on them.
func writeDataLossWarning(w io.Writer, m backup.Manifest, continuous bool, ahead []subscriberAheadOfBackup) {
	switch {
	case continuous:
		fmt.Fprintf(w, "\nThe restored data lacks what node %s wrote after %s.\n", m.Node, terminal.Timestamp(m.TakenAt))
	case m.Stopped:
		fmt.Fprintln(w, "\nThe backup is of a stopped node. If its modules have not run since, it has everything, and no subscriber has handled later events.")
	default:
		fmt.Fprintf(w, "\nThe backup is of a running node: it lacks what node %s wrote after %s.\n%s\n", m.Node, m.TakenAt.Format(time.RFC3339), ondemand.MoveAdvice)
	}
	for _, a := range ahead {
		of := strings.Join(a.Publishers, ", ")
		switch events := terminal.Plural(a.Events, "event", "events"); {
		case a.Unknown != "":
			fmt.Fprintf(w, "\n%s may have handled events of %s that the backup does not have. That cannot be checked: %s.\n", a.Subscriber, of, a.Unknown)
		case a.AtMost:
			fmt.Fprintf(w, "\n%s has handled up to %s of %s that the backup does not have.\n", a.Subscriber, events, of)
		default:
			fmt.Fprintf(w, "\n%s has handled %s of %s that the backup does not have.\n", a.Subscriber, events, of)
		}
		switch {
		case a.Corrected:
			fmt.Fprintln(w, "  It will be corrected when the nodes run. It forgets the events, but does not undo actions such as cancelling orders.")
		case a.Restored:
			fmt.Fprintln(w, "  Its own data goes back with the backup. What it did outside the program CANNOT be corrected: check that yourself.")
		default:
			fmt.Fprintln(w, "  It CANNOT be corrected: the effects of such events stay, in its data and outside the program. Check them yourself.")
		}
	}
}

// writeBrokerWarnings prints a warning for each connection to an external broker or webhook. A restore cannot check which messages
// were exchanged after the backup, so the operator must do that.
func writeBrokerWarnings(w io.Writer, b admin.Brokers, takenAt time.Time) {
	at := takenAt.Format(time.RFC3339)
	for _, o := range b.Outlets {
		fmt.Fprintf(w, "\nOutlet %s may have sent events of %s after %s, which the backup does not have.\n"+
			"  They CANNOT be taken back: tell their consumers. Events that were waiting then are sent again, with the same ids.\n", o.Name, o.Module, at)
	}
	for _, in := range b.Inlets {
		fmt.Fprintf(w, "\nInlet %s may have acknowledged messages for %s after %s, which the backup does not have.\n"+
			"  Have the sender or the broker deliver them again. The inlet skips those that the backup has.\n", in.Name, in.Module, at)
	}
}

// subscribersOf returns the unrestored modules that subscribe to events of the given module.
func (o unrestoredModules) subscribersOf(module string) (names []string) {
	for _, m := range o.program.Modules {
		if slices.Contains(o.modules, m.Name) && slices.ContainsFunc(m.Subscribers, func(s contract.Subscriber) bool { return subscribesTo(s, module) }) {
			names = append(names, m.Name)
		}
	}
	return names
}

// subscribesTo reports whether the subscriber receives any topic of the module.
func subscribesTo(s contract.Subscriber, module string) bool {
	return slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Module() == module })
}

// publishersOf returns the modules whose topics the subscriber receives.
func publishersOf(s contract.Subscriber) (modules []string) {
	for _, t := range s.Topics {
		if m := t.Info().Module(); !slices.Contains(modules, m) {
			modules = append(modules, m)
		}
	}
	return modules
}
