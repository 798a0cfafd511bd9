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
	"holon/modules/storage"
)

// UnreadableError means that a JSON file of a generation is damaged, or was written in a newer format.
type UnreadableError struct {
	// ID is derived from the path of the generation's folder. Address is the address of that folder.
	ID      ID
	Address string
	Err     error
}

func (e *UnreadableError) Error() string {
	return fmt.Sprintf("read generation %s: %v", e.Address, e.Err)
}

func (e *UnreadableError) Unwrap() error { return e.Err }

// Listing holds the generations that were found below an address.
type Listing struct {
	// Generations holds the published generations, oldest first.
	Generations []*Generation
	// Unfinished holds the addresses of generation folders that have no generation.json.
	Unfinished []string
	Unreadable []*UnreadableError
}

// List returns the published, readable generations below an address, oldest first.
func List(ctx context.Context, root *target.Target) ([]*Generation, error) {
	l, err := Scan(ctx, root)
	return l.Generations, err
}

// IsGeneration reports whether an address ends with the name of a generation.
func IsGeneration(address string) bool { return generationNamePattern.MatchString(path.Base(address)) }

// Scan finds all generations below ADDRESS, ADDRESS/NODE or ADDRESS/NODE/GENERATION.
func Scan(ctx context.Context, at *target.Target) (l Listing, err error) {
	if err := l.scan(ctx, at, 2); err != nil {
		return Listing{}, err
	}
	slices.SortFunc(l.Generations, func(a, b *Generation) int { return compareByAge(a.ID, b.ID) })
	return l, nil
}

// scan adds the generations that are at most depth folders below dir.
func (l *Listing) scan(ctx context.Context, dir *target.Target, depth int) error {
	entries, err := dir.List(ctx, "")
	if err != nil {
		return err
	}
	if HasGenerationFile(entries) {
		g, err := readGeneration(ctx, dir, entries)
		if unreadable, ok := errors.AsType[*UnreadableError](err); ok {
			l.Unreadable = append(l.Unreadable, unreadable)
		} else if err == nil {
			l.Generations = append(l.Generations, g)
		} else if !errors.Is(err, fs.ErrNotExist) { // ErrNotExist means that the node has just deleted the generation
			return err
		}
		return nil
	}
	if IsGeneration(dir.String()) {
		if slices.ContainsFunc(entries, func(e target.Entry) bool { return e.Dir }) {
			l.Unfinished = append(l.Unfinished, dir.String())
		}
		return nil
	}
	for _, e := range entries {
		if e.Dir && (depth > 1 && e.Name != "lost+found" || depth > 0 && IsGeneration(e.Name)) {
			if err := l.scan(ctx, dir.Sub(e.Name), depth-1); err != nil {
				return err
			}
		}
	}
	return nil
}

// Read returns a published generation. The error is fs.ErrNotExist if the generation does not exist, and an *UnreadableError if it is
// damaged.
func Read(ctx context.Context, root *target.Target, id ID) (*Generation, error) {
	dir := root.Sub(string(id))
	entries, err := dir.List(ctx, "")
	if err != nil {
		return nil, err
	}
	return readGeneration(ctx, dir, entries)
}

// readGeneration reads the JSON files in a generation's folder.
func readGeneration(ctx context.Context, dir *target.Target, entries []target.Entry) (*Generation, error) {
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
		case isJSON && kind == "left" && storage.IsModule(module):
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

// HasGenerationFile reports whether a folder with these entries is a published generation.
func HasGenerationFile(entries []target.Entry) bool {
	return slices.ContainsFunc(entries, func(e target.Entry) bool { return !e.Dir && e.Name == GenerationFile })
}

// Catalog lists the generations below an address. It also has the generations of the other nodes, to detect moves and successors.
type Catalog struct {
	Listing
	// allGenerations holds the generations of all nodes, even if the address names only one node or one generation.
	allGenerations []*Generation
}

// Open reads the catalog of ADDRESS, ADDRESS/NODE or ADDRESS/NODE/GENERATION. For the last two forms it also calls open with ADDRESS,
// to read the generations of all nodes. If that fails, for example because the S3 keys allow only one node's folder, the catalog has
// only the generations below at.
func Open(ctx context.Context, at *target.Target, open func(address string) (*target.Target, error)) (*Catalog, error) {
	l, err := Scan(ctx, at)
	if err != nil {
		return nil, err
	}
	c := &Catalog{Listing: l, allGenerations: l.Generations}
	if len(l.Generations) == 0 {
		return c, nil
	}
	first := l.Generations[0]
	if address, ok := strings.CutSuffix(first.Address(), "/"+string(first.ID)); ok && address != at.String() {
		if root, err := open(address); err == nil {
			if all, err := List(ctx, root); err == nil && slices.ContainsFunc(all, first.sameAs) {
				c.allGenerations = all
			}
		}
	}
	return c, ctx.Err()
}

// KeepNodes removes the generations of all other nodes from the listing.
func (c *Catalog) KeepNodes(nodes ...string) {
	c.Generations = slices.DeleteFunc(slices.Clone(c.Generations), func(g *Generation) bool { return !slices.Contains(nodes, g.ID.Node()) })
	c.Unreadable = slices.DeleteFunc(c.Unreadable, func(u *UnreadableError) bool { return !slices.Contains(nodes, u.ID.Node()) })
	c.Unfinished = slices.DeleteFunc(c.Unfinished, func(address string) bool { return !slices.Contains(nodes, path.Base(path.Dir(address))) })
}
