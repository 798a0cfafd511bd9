package data

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage/backup"
	"holon/transport/contract"
)

// others are the modules whose data a restore leaves as it is, here or on other nodes: they know more than those it
// restores.
type others struct {
	program program.Program
	modules []string
	// keep is how long events that were delivered are kept.
	keep time.Duration
}

// othersThan returns those that are not to be restored. Which of them are anywhere nobody knows while the node is stopped.
func othersThan(p program.Program, restored []string, keep time.Duration) others {
	o := others{program: p, keep: keep}
	for _, m := range p.Modules {
		if !slices.Contains(restored, m.Name) {
			o.modules = append(o.modules, m.Name)
		}
	}
	return o
}

// receiptsBeyond is how much longer receipts are kept than events.
const receiptsBeyond = 24 * time.Hour

// check refuses deliveries that would be handled twice: the restored ones are handed over again, and subscribers that
// stay as they are have forgotten by now that they had handled them.
func (o others) check(m backup.Manifest, restored []string, now time.Time) error {
	if now.Sub(m.TakenAt) < o.keep+receiptsBeyond {
		return nil
	}
	for _, s := range m.Stores {
		if slices.Contains(restored, s.Module) && s.Summary["open"] > 0 && len(heard(o.program, s.Module, o.modules)) > 0 {
			listeners := heard(o.program, s.Module, o.modules)
			next := "restore all modules together: leave out --only"
			if slices.ContainsFunc(listeners, func(l string) bool { return !slices.Contains(m.Modules(), l) }) {
				next = "restore the other modules too, on their nodes, from backups of that time; then this one with --redeliver"
			}
			return exit.Errorf(next, "the backup has %s of %s that had not reached %s. They may have been handled since then, and would take effect "+
				"twice: a module remembers what it has handled for delivery.keep and 24h, and the backup is older",
				terminal.Plural(int(s.Summary["open"]), "delivery", "deliveries"), s.Module, strings.Join(listeners, ", "))
		}
	}
	return nil
}

// heard returns those of the listeners that listen to what the module announces.
func heard(p program.Program, module string, listeners []string) (names []string) {
	for _, m := range p.Modules {
		if slices.Contains(listeners, m.Name) && slices.ContainsFunc(m.Subscribers, func(s contract.Subscriber) bool { return listensTo(s, module) }) {
			names = append(names, m.Name)
		}
	}
	return names
}

func listensTo(s contract.Subscriber, module string) bool {
	return slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Module() == module })
}

// writeCatchUp says how those that were restored and those that stayed come to know the same. Subscribers that forget are compared with
// the module that they listen to when the nodes run. Others hear again by a replay what they had heard since: it goes back to the oldest
// event that had not been delivered then, and a minute more, as handlers that allow replays go by versions.
func (o others) writeCatchUp(w io.Writer, m backup.Manifest, restored []string, now time.Time) {
	since := m.TakenAt
	for _, s := range m.Stores {
		if oldest, ok := s.Summary["oldest_open_us"]; ok && time.UnixMicro(oldest).Before(since) {
			since = time.UnixMicro(oldest)
		}
	}
	since = since.Add(-time.Minute).UTC()
	var stayed, compared, replays []string
	behind := false // a restored module has forgotten what it had heard of one that stayed
	for _, module := range o.program.Modules {
		for _, s := range module.Subscribers {
			here := slices.Contains(restored, module.Name)
			sources := restored
			if here {
				sources = o.modules
			}
			sources = slices.DeleteFunc(slices.Clone(sources), func(source string) bool { return !listensTo(s, source) })
			switch {
			case len(sources) == 0:
				continue
			case s.Forgets:
				compared = append(compared, s.Name)
			case !here:
				continue
			case s.Replayable:
				replays = append(replays, fmt.Sprintf("  holon events replay --subscriber %s --since %s", s.Name, since.Format(time.RFC3339)))
			default:
				replays = append(replays, "  "+s.Name+": no replay is possible, as its effects would happen again")
			}
			if behind = behind || here; here {
				stayed = append(stayed, sources...)
			} else {
				stayed = append(stayed, module.Name)
			}
		}
	}
	if len(stayed) > 0 {
		slices.Sort(stayed)
		fmt.Fprintf(w, "\nThe data of %s is from another time than the backup.\n", strings.Join(slices.Compact(stayed), ", "))
	}
	if len(compared) > 0 {
		fmt.Fprintf(w, "When the nodes run, holon compares what these subscribers have handled with the other modules, and corrects it: %s. The log says what it found.\n", strings.Join(compared, ", "))
	}
	if len(replays) > 0 {
		fmt.Fprintf(w, "When the node runs, replay the events that these subscribers had handled since the backup:\n%s\n", strings.Join(replays, "\n"))
	}
	if oldest := now.Add(-o.keep); behind && since.Before(oldest) {
		fmt.Fprintf(w, "Delivered events are kept for %s: those from %s to %s are gone, and their effects are missing.\n",
			o.keep, since.Format(time.RFC3339), oldest.UTC().Format(time.RFC3339))
	}
}
