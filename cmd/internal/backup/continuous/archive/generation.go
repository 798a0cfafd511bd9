package archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/backup/continuous/target"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/formats"
)

// Format is the version of the JSON files that this release writes. It is also the newest version that it reads.
const Format = 1

// GenerationFile is the metadata file that marks a generation (a full copy plus later changes) as restorable. It is written after the
// full copy, and deleted before all other files.
const GenerationFile = "generation.json"

// nameTimeLayout formats the time in the names of generations and of their files, so that the names sort by time.
const nameTimeLayout = "20060102T150405.000Z"

var generationNamePattern = regexp.MustCompile(`^\d{8}T\d{6}\.\d{3}Z-[a-z2-7]{8}$`)

// ID identifies a generation. It is the path of the generation's folder below the backup's address: NODE/GENERATION.
type ID string

// NewID returns a unique ID for a generation that the node begins at the given time.
func NewID(node string, now time.Time) ID {
	return ID(node + "/" + now.UTC().Format(nameTimeLayout) + "-" + strings.ToLower(rand.Text()[:8]))
}

// Node returns the first element of the ID, which is the name of the node that writes the generation.
func (id ID) Node() string { return path.Dir(string(id)) }

// Name returns the last element of the ID, which is the name of the generation's folder. Names sort by time.
func (id ID) Name() string { return path.Base(string(id)) }

// Generation is a full copy of a fixed set of modules, and the changes that follow it. Its JSON form is the content of
// generation.json.
type Generation struct {
	formats.Mark
	ID    ID        `json:"id"`
	Began time.Time `json:"began"`
	// Published is when this backup became restorable, through the writing of generation.json. If it is zero, the method Publish
	// writes the current time to that file.
	Published time.Time `json:"published,omitzero"`
	// Cluster is the id of the node's cluster.
	Cluster string `json:"cluster,omitempty"`
	// Stores maps each module to the ID of its database.
	Stores map[string]string `json:"stores"`
	// Follows lists the IDs of the earlier backup generations of the same data. [Predecessors] computes the list.
	Follows []ID `json:"follows,omitempty"`
	// Moves lists the modules that have moved to or from the node, as the JSON of moves.Records. [Read] fills the field with the
	// newest version of that list in this backup's folder.
	Moves json.RawMessage `json:"moves,omitempty"`
	// Topology describes the cluster's nodes and stores, as the JSON of a topology.Snapshot. It is updated together with Moves.
	Topology json.RawMessage `json:"topology,omitempty"`

	// Departures has an entry for each module that has moved to another node. The entries are read from the left.MODULE.json files.
	Departures map[string]Departure `json:"-"`

	// clockCorrection says when this backup really ended, if it was written while the node's clock was ahead. Otherwise it is zero.
	clockCorrection clockCorrection
	// dir is the folder that holds this generation's files.
	dir *target.Target
}

// Departure records to which node a module has moved, and when.
type Departure struct {
	formats.Mark
	To string    `json:"to"`
	At time.Time `json:"at"`
}

// movesFile is the content of moves.TIME.json. That file updates the list of module moves in generation.json, which cannot be
// overwritten.
type movesFile struct {
	formats.Mark
	Moves    json.RawMessage `json:"moves"`
	Topology json.RawMessage `json:"topology,omitempty"`
}

// NewGeneration returns a copy of g whose files will be stored below the folder root. It writes nothing. g must have an ID. Set the
// fields Began and Stores before you call Publish.
func NewGeneration(root *target.Target, g Generation) *Generation {
	g.Format, g.dir = Format, root.Sub(string(g.ID))
	return &g
}

// Publish makes this generation (a full copy plus later changes) restorable, by writing generation.json. It is safe to retry.
//
// A restore then prefers this generation to the earlier generations of the same data. So call Publish only when this generation has
// all commits of the earlier generations.
func (g *Generation) Publish(ctx context.Context) error {
	if err := g.validate(); err != nil {
		return fmt.Errorf("publish generation %s: %w", g.ID, err)
	}
	file := *g
	if file.Published.IsZero() {
		file.Published = time.Now()
	}
	return g.createFile(ctx, GenerationFile, file)
}

// Modules returns the sorted names of all modules in this generation.
func (g *Generation) Modules() []string { return slices.Sorted(maps.Keys(g.Stores)) }

// ModulesStillOnNode returns the sorted names of the modules that have not moved to another node.
func (g *Generation) ModulesStillOnNode() []string {
	return slices.DeleteFunc(g.Modules(), func(m string) bool { _, left := g.Departures[m]; return left })
}

// ModuleFolder returns the folder with a module's backup files. Litestream calls such a folder a replica.
func (g *Generation) ModuleFolder(module string) *target.Target { return g.dir.Sub(module) }

// Address returns the address of this generation's folder, as "holon restore --from" accepts it.
func (g *Generation) Address() string { return g.dir.String() }

// RecordDeparture records in the generation that a module has moved to another node. It is safe to retry, and does not update g.
func (g *Generation) RecordDeparture(ctx context.Context, module, toNode string, at time.Time) error {
	return g.createFile(ctx, "left."+module+".json", Departure{Mark: g.Mark, To: toNode, At: at})
}

// RecordMoves writes a new version of the list of module moves to this backup's folder, together with the description of the cluster.
// It does not update g.
func (g *Generation) RecordMoves(ctx context.Context, moves, topology json.RawMessage, at time.Time) error {
	return g.createFile(ctx, "moves."+at.UTC().Format(nameTimeLayout)+".json", movesFile{Mark: g.Mark, Moves: moves, Topology: topology})
}

// createFile writes v as a JSON file in the generation's folder. An existing file counts as success: the folder's name is random, so an
// earlier attempt must have written the file.
func (g *Generation) createFile(ctx context.Context, name string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	if err := g.dir.Create(ctx, name, bytes.NewReader(append(text, '\n'))); err != nil && !errors.Is(err, target.ErrExists) {
		return err
	}
	return nil
}

// readFile decodes a JSON file in the generation's folder.
func (g *Generation) readFile(ctx context.Context, name string, into any) error {
	text, err := g.dir.ReadAll(ctx, name)
	if err != nil {
		return err
	}
	if err := formats.Decode("it", text, Format, into); err != nil {
		return g.newUnreadableError(name, err)
	}
	return nil
}

func (g *Generation) newUnreadableError(file string, err error) error {
	id := ID(path.Base(path.Dir(g.Address())) + "/" + path.Base(g.Address()))
	return &UnreadableGenerationError{ID: id, Address: g.Address(), Err: fmt.Errorf("%s: %w", file, err)}
}

func (g *Generation) validate() error {
	switch node := g.ID.Node(); {
	case g.Format < 1:
		return errors.New("it names no format")
	case !generationNamePattern.MatchString(g.ID.Name()) || strings.Contains(node, "/") || node[0] == '.' || string(g.ID) != node+"/"+g.ID.Name():
		return fmt.Errorf("%q is not the id of a generation", g.ID)
	case len(g.Stores) == 0:
		return errors.New("it lists no modules")
	}
	for module := range g.Stores {
		if !store.IsModule(module) {
			return fmt.Errorf("%q is not the name of a module", module)
		}
	}
	return nil
}

func (g *Generation) hasSameID(other *Generation) bool { return g.ID == other.ID }

func (g *Generation) hasModules(modules []string) bool {
	return !slices.ContainsFunc(modules, func(m string) bool { return g.Stores[m] == "" })
}
