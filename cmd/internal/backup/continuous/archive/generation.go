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
	"holon/modules/storage"
	"holon/transport/formats"
)

// Format is the newest format of the JSON files that this release reads, and the one that it writes.
const Format = 1

// GenerationFile is written last and deleted first. A folder without it is an unfinished copy.
const GenerationFile = "generation.json"

// nameTimeLayout is the time in a name. Names sort by it.
const nameTimeLayout = "20060102T150405.000Z"

var generationNamePattern = regexp.MustCompile(`^\d{8}T\d{6}\.\d{3}Z-[a-z2-7]{8}$`)

// ID names a generation below the address: NODE/GENERATION.
type ID string

// NewID names a generation that a node begins now.
func NewID(node string, now time.Time) ID {
	return ID(node + "/" + now.UTC().Format(nameTimeLayout) + "-" + strings.ToLower(rand.Text()[:8]))
}

// Node is the node that writes the generation.
func (id ID) Node() string { return path.Dir(string(id)) }

// Name is the generation's folder. The names of one node sort by time.
func (id ID) Name() string { return path.Base(string(id)) }

// Generation is one run of backups of a fixed set of modules. Its exported JSON fields are generation.json.
type Generation struct {
	formats.Mark
	ID    ID        `json:"id"`
	Began time.Time `json:"began"`
	// Published is the time of Publish, which puts it into the file if it is zero.
	Published time.Time `json:"published,omitzero"`
	// Cluster is the id of the node's cluster.
	Cluster string `json:"cluster,omitempty"`
	// Stores has the store id of each module.
	Stores map[string]string `json:"stores"`
	// Follows are the generations that had this data before: see Follows.
	Follows []ID `json:"follows,omitempty"`
	// Moves are the node's move records, as package moves writes them. Read returns the newest that the generation has.
	Moves json.RawMessage `json:"moves,omitempty"`
	// Topology is the node's topology.Record. It is renewed together with Moves.
	Topology json.RawMessage `json:"topology,omitempty"`

	// Departures has the modules that have moved away.
	Departures map[string]Departure `json:"-"`

	// clockCorrection is zero unless the generation has that mark.
	clockCorrection clockCorrection
	// dir is the generation's folder.
	dir *target.Target
}

// Departure marks a module that has moved to another node.
type Departure struct {
	formats.Mark
	To string    `json:"to"`
	At time.Time `json:"at"`
}

// movesFile holds move records that are newer than those in generation.json.
type movesFile struct {
	formats.Mark
	Moves    json.RawMessage `json:"moves"`
	Topology json.RawMessage `json:"topology,omitempty"`
}

// New places g, which needs an ID, Began and Stores, below the address. It writes nothing.
func New(root *target.Target, g Generation) *Generation {
	g.Format, g.dir = Format, root.Sub(string(g.ID))
	return &g
}

// Publish writes generation.json. From then on a restore prefers the generation to those that it follows, so call it when the
// generation has caught up with them. It may be repeated.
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

// Modules returns all modules of the generation, in order.
func (g *Generation) Modules() []string { return slices.Sorted(maps.Keys(g.Stores)) }

// RemainingModules returns the modules that have not left, in order.
func (g *Generation) RemainingModules() []string {
	return slices.DeleteFunc(g.Modules(), func(m string) bool { _, left := g.Departures[m]; return left })
}

// Replica is the folder of a module, which Litestream reads.
func (g *Generation) Replica(module string) *target.Target { return g.dir.Sub(module) }

// Address is what --from takes to name this generation.
func (g *Generation) Address() string { return g.dir.String() }

// RecordDeparture records in the target that a module has moved to another node. It may be repeated. It does not change g.
func (g *Generation) RecordDeparture(ctx context.Context, module, to string, at time.Time) error {
	return g.createFile(ctx, "left."+module+".json", Departure{Mark: g.Mark, To: to, At: at})
}

// RecordMoves stores the node's move records after they have changed, with its topology. It does not change g.
func (g *Generation) RecordMoves(ctx context.Context, moves, topology json.RawMessage, at time.Time) error {
	return g.createFile(ctx, "moves."+at.UTC().Format(nameTimeLayout)+".json", movesFile{Mark: g.Mark, Moves: moves, Topology: topology})
}

// createFile writes a JSON file. If the file exists, an earlier attempt has written it: the generation's name is random.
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

// readFile decodes one of the generation's JSON files.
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
	return &UnreadableError{ID: id, Address: g.Address(), Err: fmt.Errorf("%s: %w", file, err)}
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
		if !storage.IsModule(module) {
			return fmt.Errorf("%q is not the name of a module", module)
		}
	}
	return nil
}

func (g *Generation) sameAs(other *Generation) bool { return g.ID == other.ID }

func (g *Generation) hasModules(modules []string) bool {
	return !slices.ContainsFunc(modules, func(m string) bool { return g.Stores[m] == "" })
}
