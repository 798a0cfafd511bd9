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

// setup is what a node has before its graph, which is made of it. Its methods are the first steps of the start.
type setup struct {
	process *process
	log     *slog.Logger

	// settings are those of life, and after the step "moves" have the modules that the node really runs.
	settings *settings.Settings
	nodeDir  *datadir.NodeDir
	// moveJournal has the node's moves, and placement is what they made of -m at the start.
	moveJournal *moves.Journal
	placement   moves.Placement
	restored    *homecheck.Restored
	// sockets are this node's copies of the inherited sockets.
	sockets  ports.Sockets
	identity modules.Node
	// credentials are what the node proves itself with.
	credentials credentials.Credentials
	// refusedModules are the modules that the cluster kept from starting here. A new data dir does not keep their stores.
	refusedModules []string
}

func (s *setup) lockNodeDir(context.Context) error {
	name, prefix, err := credentials.ConfiguredName(s.settings)
	if err == nil {
		s.nodeDir, err = credentials.LockOwnNodeDir(s.settings, prefix, name)
	}
	return err
}

func (s *setup) releaseNodeDir(context.Context) error {
	return errors.Join(s.nodeDir.Release(), s.process.firstStart.RemoveRefusedData(s.nodeDir.Name, s.refusedModules))
}

func (s *setup) openAuditLog(context.Context) error  { return s.process.audit.Open(s.nodeDir.Path) }
func (s *setup) closeAuditLog(context.Context) error { return s.process.audit.Close() }

// recoverMoves finishes the moves that a crash has interrupted, and corrects -m by those that were made.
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

// findRestoredStores looks for stores that come from a backup. It runs before the certificates are loaded, which may begin a new cluster.
func (s *setup) findRestoredStores(context.Context) error {
	config, c := s.settings, s.settings.Config
	origins, err := topology.ReadOrigins(c.Data.Dir, slices.DeleteFunc(slices.Clone(config.Placed), func(m string) bool { return slices.Contains(config.NewStores, m) }))
	id, _ := datadir.ClusterIDFile{DataDir: c.Data.Dir}.Get() // a later step reports the error
	inCluster := id != "" || c.Bundle != "" || c.ClusterSecret != ""
	s.restored = &homecheck.Restored{DataDir: c.Data.Dir, Origins: origins, PeersMayRejoin: inCluster && len(c.Join) == 0 && !c.StartAlone, Log: s.log}
	return err
}

func (s *setup) recordSettings(context.Context) error {
	config := s.settings
	return settings.RecordKnownSettings(s.nodeDir, config.Config.Data.Dir, config.Known(), config.Program.Version)
}

func (s *setup) copySockets(context.Context) (err error) {
	s.sockets, err = s.process.sockets.Copy()
	return err
}

func (s *setup) closeSockets(context.Context) error { return s.sockets.Close() }

func (s *setup) createIdentity(ctx context.Context) (err error) {
	if err := settings.CheckBackup(ctx, s.settings); err != nil {
		return err
	}
	if s.identity, err = newIdentity(s.settings, s.nodeDir); err == nil {
		settings.LogDatabaseWarnings(s.settings, s.log)
	}
	return err
}

func (s *setup) loadCredentials(ctx context.Context) (err error) {
	loader := credentials.Loader{Settings: s.settings, FlagModules: s.process.settings.Placed, Log: s.log, Signals: s.process.signals}
	s.credentials, err = loader.Load(ctx, s.nodeDir)
	return err
}

// newIdentity is what the modules may know of the process.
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
