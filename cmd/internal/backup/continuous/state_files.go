package continuous

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"holon/cmd/internal/backup/continuous/archive"
)

// maxUnfinished bounds the unfinished generations in a note, for a target that refuses to delete.
const maxUnfinished = 100

// notes are what the data dir remembers of each module's backup.
type notes struct {
	dataDir, address, node string
	log                    *slog.Logger

	mu sync.Mutex
	of map[string]archive.Note
	// gone are the modules that have left. Their files are not written any more: the new home may have the same data dir.
	gone map[string]bool
}

// load reads the note of a store that this node is the home of.
func (n *notes) load(module, storeID string) archive.Note {
	note := n.read(module)
	if note.StoreID != storeID { // this data must never replace the backup of the other
		note = archive.Note{StoreID: storeID}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.of[module], n.gone[module] = note, false
	return note
}

func (n *notes) read(module string) archive.Note {
	note, err := archive.ReadNote(n.dataDir, module)
	if err != nil {
		n.log.Warn("a note of the continuous backup is unreadable: the node will not delete the module's earlier generations", "err", err)
	}
	return note
}

// leave returns the last generation that this node has published for a module that has moved away, "" for none.
func (n *notes) leave(module string) archive.ID {
	n.mu.Lock()
	defer n.mu.Unlock()
	note, known := n.of[module]
	if !known {
		note = n.read(module)
	}
	if delete(n.of, module); !n.own(note) {
		return ""
	}
	n.of[module], n.gone[module] = archive.Note{To: note.To, Generation: note.Generation, Follows: note.Follows}, true
	return note.Generation
}

// own reports whether the note's generation is one of this node, at the present address.
func (n *notes) own(note archive.Note) bool {
	return note.To == n.address && note.Generation != "" && note.Generation.Node() == n.node
}

// update changes the notes of these modules, durably.
func (n *notes) update(modules []string, change func(module string, note *archive.Note)) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, module := range modules {
		if note, known := n.of[module]; known && !n.gone[module] {
			change(module, &note)
			n.of[module] = note
			err = errors.Join(err, archive.WriteNote(n.dataDir, module, note))
		}
	}
	return err
}

func (n *notes) all() map[string]archive.Note {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.of)
}

// begin records a generation before its first file is written, so that a later run can delete it. It returns what that generation follows.
func (n *notes) begin(modules []string, id archive.ID, deleted []archive.ID) ([]archive.ID, error) {
	err := n.update(modules, func(_ string, note *archive.Note) {
		kept := without(without(note.Unfinished, deleted...), id)
		note.Unfinished, note.Closed = slices.Concat(kept[max(0, len(kept)-maxUnfinished):], []archive.ID{id}), ""
	})
	return without(archive.Follows(slices.Collect(maps.Values(n.all()))...), id), err
}

// published records the generation that has the modules from now on.
func (n *notes) published(g *archive.Generation) error {
	return n.update(g.Modules(), func(_ string, note *archive.Note) {
		*note = archive.Note{StoreID: note.StoreID, To: n.address, Generation: g.ID, Follows: g.Follows}
	})
}

// disown forgets a generation that another node writes, so that this one neither replaces nor deletes it.
func (n *notes) disown(id archive.ID) error {
	return n.update(slices.Collect(maps.Keys(n.all())), func(_ string, note *archive.Note) {
		if note.Generation == id {
			*note = archive.Note{StoreID: note.StoreID, Unfinished: note.Unfinished}
		}
	})
}

func without(ids []archive.ID, drop ...archive.ID) []archive.ID {
	return slices.DeleteFunc(slices.Clone(ids), func(id archive.ID) bool { return slices.Contains(drop, id) })
}

// noted returns the generations that the notes name as published at this address.
func (n *notes) noted() (ids []archive.ID) {
	for _, note := range n.all() {
		if note.To == n.address && note.Generation != "" && !slices.Contains(ids, note.Generation) {
			ids = append(ids, note.Generation)
		}
	}
	return ids
}
