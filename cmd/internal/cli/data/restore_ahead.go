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

	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/terminal"
	"holon/modules/storage"
	"holon/modules/storage/backup"
	"holon/modules/storage/eventlog"
	"holon/transport/contract"
)

// subscriberAhead is a subscriber that has handled events which a backup does not have, or may have.
type subscriberAhead struct {
	Subscriber string `json:"subscriber"`
	// Of are the restored modules that it listens to.
	Of []string `json:"of"`
	// Events is how many they are. AtMost says that events of other modules may be among them.
	Events int  `json:"events,omitempty"`
	AtMost bool `json:"at_most,omitempty"`
	// Unknown is why they could not be counted.
	Unknown string `json:"unknown,omitempty"`
	// Corrected says that holon takes their effects back. Restored says that the subscriber's own data goes back with the backup.
	Corrected bool `json:"corrected"`
	Restored  bool `json:"restored,omitempty"`
}

// ahead finds the subscribers that know more of the restored modules than the backup in a folder does, as far as the data dir tells.
// Those that are restored too and allow replays are left out: all their effects are in the data that goes back.
func (o others) ahead(ctx context.Context, from string, m backup.Manifest, dataDir string, now time.Time) (found []subscriberAhead) {
	for _, module := range o.program.Modules {
		for _, s := range module.Subscribers {
			a := subscriberAhead{Subscriber: s.Name, Corrected: s.Forgets, Restored: !slices.Contains(o.modules, module.Name)}
			sources := sourcesOf(s)
			a.Of = slices.DeleteFunc(slices.Clone(sources), func(source string) bool {
				return source == module.Name || slices.Contains(o.modules, source) || !slices.Contains(m.Modules(), source)
			})
			if len(a.Of) == 0 || a.Restored && s.Replayable {
				continue
			}
			a.AtMost = len(sources) > 1
			switch err := a.count(ctx, from, dataDir, module.Name); {
			case errors.Is(err, fs.ErrNotExist):
				a.Unknown = fmt.Sprintf("%s has no file of %s; its data may be on another node or on a database server", dataDir, module.Name)
			case err != nil:
				a.Unknown = err.Error()
			case now.Sub(m.TakenAt) >= o.keep+receiptsBeyond:
				a.Events, a.Unknown = 0, "it does not remember for so long which events it has handled"
			case a.Events == 0:
				continue
			}
			found = append(found, a)
		}
	}
	return found
}

// sourcesOf returns the modules that a subscriber listens to.
func sourcesOf(s contract.Subscriber) (modules []string) {
	for _, t := range s.Topics {
		if m := t.Info().Module(); !slices.Contains(modules, m) {
			modules = append(modules, m)
		}
	}
	return modules
}

// count looks into the file of the subscriber's module for events that are newer than the last one in the backup.
func (a *subscriberAhead) count(ctx context.Context, from, dataDir, module string) error {
	ends := make([]string, len(a.Of))
	for i, source := range a.Of {
		err := storage.View(ctx, filepath.Join(from, storage.FileOf(source)), source, func(ctx context.Context, db storage.DBTX) (err error) {
			ends[i], err = eventlog.LastEventID(ctx, db)
			return err
		})
		if err != nil {
			return err
		}
	}
	return storage.Peek(ctx, dataDir, module, func(ctx context.Context, db storage.DBTX) (err error) {
		a.Events, err = eventlog.HandledAfter(ctx, db, a.Subscriber, slices.Min(ends))
		return err
	})
}

// writeLoss says what a restore loses, and who has acted on it.
func writeLoss(w io.Writer, m backup.Manifest, continuous bool, ahead []subscriberAhead) {
	switch {
	case continuous:
		fmt.Fprintf(w, "\nThe restored data lacks what node %s wrote after %s.\n", m.Node, terminal.Timestamp(m.TakenAt))
	case m.Stopped:
		fmt.Fprintln(w, "\nThe backup is of a stopped node. If its modules have not run since, it has everything, and no subscriber knows more.")
	default:
		fmt.Fprintf(w, "\nThe backup is of a running node: it lacks what node %s wrote after %s.\n%s\n", m.Node, m.TakenAt.Format(time.RFC3339), ondemand.MoveAdvice)
	}
	for _, a := range ahead {
		of := strings.Join(a.Of, ", ")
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
			fmt.Fprintln(w, "  Its own data goes back with the backup. What it did outside of holon CANNOT be corrected: check that yourself.")
		default:
			fmt.Fprintln(w, "  It CANNOT be corrected: the effects of such events stay, in its data and outside of holon. Check them yourself.")
		}
	}
}
