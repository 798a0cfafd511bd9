package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"holon/cmd/internal/backup/continuous/target"
	"holon/modules/runtime/db/store"
)

// UnreadableGenerationError means that a JSON metadata file of a generation is damaged, or was written in a newer format. A generation is
// a folder with a full copy plus later changes.
type UnreadableGenerationError struct {
	// ID is derived from the path of the unreadable generation's folder. Address is the address of that folder.
	ID      ID
	Address string
	Err     error
}

func (e *UnreadableGenerationError) Error() string {
	return fmt.Sprintf("read generation %s: %v", e.Address, e.Err)
}

func (e *UnreadableGenerationError) Unwrap() error { return e.Err }

// GenerationListing holds the generations that were found below an address.
type GenerationListing struct {
	// Generations holds the published generations, whose full copy is complete, oldest first.
	Generations []*Generation
	// Unfinished holds the addresses of backups whose full copy is not complete, so that their folders have no generation.json.
	Unfinished []string
	Unreadable []*UnreadableGenerationError
}

// ListGenerations returns the published, readable generations below an address, oldest first.
func ListGenerations(ctx context.Context, root *target.Target) ([]*Generation, error) {
	l, err := ScanGenerations(ctx, root)
	return l.Generations, err
}

// IsGenerationAddress reports whether an address names the folder of a single generation, such as .../20260102T150405.000Z-abcdefgh.
func IsGenerationAddress(address string) bool {
	return generationNamePattern.MatchString(path.Base(address))
}

// ScanGenerations finds all generations below an address, including unfinished and unreadable ones. The address may be the backup's root,
// a node's folder, or the folder of one generation.
func ScanGenerations(ctx context.Context, at *target.Target) (l GenerationListing, err error) {
	if err := l.scan(ctx, at, 2); err != nil {
		return GenerationListing{}, err
	}
	slices.SortFunc(l.Generations, func(a, b *Generation) int { return compareByAge(a.ID, b.ID) })
	return l, nil
}

// scan adds the generations that are at most depth folders below dir to the listing.
func (l *GenerationListing) scan(ctx context.Context, dir *target.Target, depth int) error {
	entries, err := dir.List(ctx, "")
	if err != nil {
		return err
	}
	if HasGenerationFile(entries) {
		g, err := readGeneration(ctx, dir, entries)
		if unreadable, ok := errors.AsType[*UnreadableGenerationError](err); ok {
			l.Unreadable = append(l.Unreadable, unreadable)
		} else if err == nil {
			l.Generations = append(l.Generations, g)
		} else if !errors.Is(err, fs.ErrNotExist) { // ErrNotExist means that the node has just deleted the generation
			return err
		}
		return nil
	}
	if IsGenerationAddress(dir.String()) {
		if slices.ContainsFunc(entries, func(e target.DirEntry) bool { return e.Dir }) {
			l.Unfinished = append(l.Unfinished, dir.String())
		}
		return nil
	}
	for _, e := range entries {
		if e.Dir && (depth > 1 && e.Name != "lost+found" || depth > 0 && IsGenerationAddress(e.Name)) {
			if err := l.scan(ctx, dir.Sub(e.Name), depth-1); err != nil {
				return err
			}
		}
	}
	return nil
}

// Read returns the metadata of the generation with the given ID. The error is fs.ErrNotExist if the generation is missing or unfinished,
// and an *UnreadableGenerationError if its metadata is damaged or has a newer format.
func Read(ctx context.Context, root *target.Target, id ID) (*Generation, error) {
	dir := root.Sub(string(id))
	entries, err := dir.List(ctx, "")
	if err != nil {
		return nil, err
	}
	return readGeneration(ctx, dir, entries)
}

// readGeneration reads the JSON metadata files in dir, which is the folder of a generation.
func readGeneration(ctx context.Context, dir *target.Target, entries []target.DirEntry) (*Generation, error) {
	g := &Generation{Departures: map[string]Departure{}, dir: dir}
	if err := g.readFile(ctx, GenerationFile, g); err != nil {
		return nil, err
	}
	if err := g.validate(); err != nil { // names in the file are used in paths
		return nil, g.newUnreadableError(GenerationFile, err)
	}
	newestMoves := ""
	for _, e := range entries {
		kind, suffix, _ := strings.Cut(e.Name, ".")
		module, isJSON := strings.CutSuffix(suffix, ".json")
		var err error
		switch {
		case e.Dir:
		case e.Name == clockCorrectionFile:
			err = g.readFile(ctx, e.Name, &g.clockCorrection)
		case isJSON && kind == "moves":
			newestMoves = max(newestMoves, e.Name)
		case isJSON && kind == "left" && store.IsModule(module):
			var left Departure
			err = g.readFile(ctx, e.Name, &left)
			g.Departures[module] = left
		}
		if err != nil {
			return nil, err
		}
	}
	if newestMoves != "" {
		var m movesFile
		if err := g.readFile(ctx, newestMoves, &m); err != nil {
			return nil, err
		}
		g.Moves, g.Topology = m.Moves, m.Topology
	}
	return g, nil
}

// HasGenerationFile reports whether a folder's entries include generation.json, the file that marks a backup as restorable.
func HasGenerationFile(entries []target.DirEntry) bool {
	return slices.ContainsFunc(entries, func(e target.DirEntry) bool { return !e.Dir && e.Name == GenerationFile })
}

// Catalog lists the generations (full copies with their later changes) below an address, from which a restore can choose. It also has
// the generations of the other nodes. These show which modules have moved, and which generations were replaced by newer generations.
type Catalog struct {
	GenerationListing
	// allGenerations holds the backup generations of all nodes, even if the address selects only one node or one generation.
	allGenerations []*Generation
}

// OpenCatalog lists the generations at an address for a restore. The address may be the backup's root, a node's folder, or the folder of
// one generation.
//
// In the last two cases, OpenCatalog calls open with the address of the root, to list the generations of all nodes. That may fail, for
// example if the S3 keys allow only one node's folder. The catalog then has only the generations below the given address.
func OpenCatalog(ctx context.Context, at *target.Target, open func(address string) (*target.Target, error)) (*Catalog, error) {
	l, err := ScanGenerations(ctx, at)
	if err != nil {
		return nil, err
	}
	c := &Catalog{GenerationListing: l, allGenerations: l.Generations}
	if len(l.Generations) == 0 {
		return c, nil
	}
	first := l.Generations[0]
	if address, ok := strings.CutSuffix(first.Address(), "/"+string(first.ID)); ok && address != at.String() {
		if root, err := open(address); err == nil {
			if all, err := ListGenerations(ctx, root); err == nil && slices.ContainsFunc(all, first.hasSameID) {
				c.allGenerations = all
			}
		}
	}
	return c, ctx.Err()
}

// FilterByNodes restricts the listing to the generations of the given nodes.
func (c *Catalog) FilterByNodes(nodes ...string) {
	c.Generations = slices.DeleteFunc(slices.Clone(c.Generations), func(g *Generation) bool { return !slices.Contains(nodes, g.ID.Node()) })
	c.Unreadable = slices.DeleteFunc(c.Unreadable, func(u *UnreadableGenerationError) bool { return !slices.Contains(nodes, u.ID.Node()) })
	c.Unfinished = slices.DeleteFunc(c.Unfinished, func(address string) bool { return !slices.Contains(nodes, path.Base(path.Dir(address))) })
}
