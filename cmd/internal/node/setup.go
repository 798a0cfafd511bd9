package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/google/uuid"

	"holon/cmd/internal/backup/topology"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/settings"
	"holon/modules"
)

// setup has the first steps of a start as methods, and their results as fields. The node's fx graph is built from these results.
type setup struct {
	process *process
	log     *slog.Logger

	// settings begin as the process's settings. recoverMoves replaces them with a copy that lists the modules that the node really
	// runs.
	settings *settings.Settings
	nodeDir  *datadir.NodeDir
	// moveJournal records the moves of modules to and from this node. placement is the result of applying these moves to -m at the
	// start.
	moveJournal *moves.Journal
	placement   moves.Placement
	restored    *homecheck.Restored
	// sockets are this attempt's duplicates of the inherited sockets.
	sockets  ports.Sockets
	identity modules.Node
	// credentials authenticate this node to other nodes.
	credentials credentials.Credentials
	// refusedModules are the modules that the cluster did not allow to start here. If the data dir was empty before the start,
	// releaseNodeDir removes their stores.
	refusedModules []string
}

// lockNodeDir chooses the node's name, and locks the folder of that name in the data dir.
func (s *setup) lockNodeDir(context.Context) error {
	name, prefix, err := credentials.ConfiguredName(s.settings)
	if err == nil {
		s.nodeDir, err = credentials.LockOwnNodeDir(s.settings, prefix, name)
	}
	return err
}

// releaseNodeDir unlocks the node's folder. If this was the first start in the data dir, it also removes the data of refused modules.
func (s *setup) releaseNodeDir(context.Context) error {
	return errors.Join(s.nodeDir.Release(), s.process.firstStart.RemoveRefusedData(s.nodeDir.Name, s.refusedModules))
}

func (s *setup) openAuditLog(context.Context) error  { return s.process.audit.Open(s.nodeDir.Path) }
func (s *setup) closeAuditLog(context.Context) error { return s.process.audit.Close() }

// recoverMoves finishes the moves that a crash has interrupted. It then adds the modules that have moved here to those of -m, and
// removes the modules that have moved away.
func (s *setup) recoverMoves(ctx context.Context) (err error) {
	config := s.settings
	s.moveJournal = moves.Open(config.Config.Data.Dir, config.MoveIdentity(s.nodeDir.Name), config.Program.Version)
	s.placement, err = s.moveJournal.Start(ctx, moves.StartParams{ProgramModules: config.Program.ModuleNames(), NewStores: config.NewStores, IsFirstStart: !settings.HasStartedBefore(s.nodeDir), Log: s.log})
	if err != nil {
		return datadir.ExplainDirError(err, config.Config.Data.Dir)
	}
	s.placement.Log(s.log)
	s.settings = config.WithModules(s.placement.Modules)
	return nil
}

// findRestoredStores finds the stores that were restored from a backup. It must run before loadCredentials, which may create a new
// cluster ID.
func (s *setup) findRestoredStores(context.Context) error {
	config, c := s.settings, s.settings.Config
	origins, err := topology.ReadOrigins(c.Data.Dir, slices.DeleteFunc(slices.Clone(config.Placed), func(m string) bool { return slices.Contains(config.NewStores, m) }))
	id, _ := datadir.ClusterIDFile{DataDir: c.Data.Dir}.Get() // a later step reports the error
	inCluster := id != "" || c.Bundle != "" || c.ClusterSecret != ""
	s.restored = &homecheck.Restored{DataDir: c.Data.Dir, Origins: origins, PeersMayRejoin: inCluster && len(c.Join) == 0 && !c.StartAlone, Log: s.log}
	return err
}

// recordSettings records in the node's folder which settings this release supports.
func (s *setup) recordSettings(context.Context) error {
	config := s.settings
	return settings.RecordKnownSettings(s.nodeDir, config.Config.Data.Dir, config.Known(), config.Program.Version)
}

func (s *setup) copySockets(context.Context) (err error) {
	s.sockets, err = s.process.sockets.Copy()
	return err
}

func (s *setup) closeSockets(context.Context) error { return s.sockets.Close() }

// createIdentity checks the backup and database settings, and creates the description of the node that modules get.
func (s *setup) createIdentity(ctx context.Context) (err error) {
	if err := settings.CheckBackup(ctx, s.settings); err != nil {
		return err
	}
	if s.identity, err = newIdentity(s.settings, s.nodeDir); err == nil {
		settings.LogDatabaseWarnings(s.settings, s.log)
	}
	return err
}

// loadCredentials loads or obtains the node's certificates. It returns credentials.ErrStopped if a signal ends the wait for them.
func (s *setup) loadCredentials(ctx context.Context) (err error) {
	loader := credentials.Loader{Settings: s.settings, FlagModules: s.process.settings.Placed, Log: s.log, Signals: s.process.signals}
	s.credentials, err = loader.Load(ctx, s.nodeDir)
	return err
}

// newIdentity returns the description of the node that modules get. It has a new boot ID, which tells this run of the node from
// earlier ones.
func newIdentity(s *settings.Settings, dir *datadir.NodeDir) (modules.Node, error) {
	bootID, err := uuid.NewV7()
	if err != nil {
		return modules.Node{}, fmt.Errorf("cannot generate a boot ID: %w", err)
	}
	roots, err := settings.LoadRootCAs(s)
	if err != nil {
		return modules.Node{}, err
	}
	server, err := settings.DatabaseLookup(s)
	if err != nil {
		return modules.Node{}, err
	}
	return modules.Node{
		Server: server,
		Name:   dir.Name, Program: s.Program.Name, Version: s.Program.Version, Boot: bootID.String(), DataDir: s.Config.Data.Dir, Dir: dir.Path, NewStores: s.NewStores,
		Ports: new(modules.Ports), HTTPAddr: s.Config.HTTP.Addr, Roots: roots,
	}, nil
}
