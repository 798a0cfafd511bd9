package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"uuid"

	"holon/cmd/internal/backup/topology"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/settings"
	"holon/modules"
	"holon/modules/runtime/kernel"
)

// nodeSetup prepares a node's start: it locks and reads the data dir, and loads the certificates. Each method is one step, and saves its
// result in a field. The node's components are built from these fields.
type nodeSetup struct {
	process *processResources
	log     *slog.Logger

	// settings are the node's settings. At first they list the modules of the -m flag. recoverModuleMoves then corrects that list for the
	// modules that have moved to or from this node.
	settings *settings.Settings
	nodeDir  *datadir.NodeDir
	// moveJournal is the on-disk record of the modules that have moved to or from this node. placement lists the modules to run at
	// this start: the -m flag, corrected by those moves.
	moveJournal *moves.Journal
	placement   moves.Placement
	restored    *homecheck.RestoredStores
	// sockets are duplicates of the service manager's listening sockets. A failed start can close the duplicates and leave the
	// originals for the next attempt.
	sockets  ports.InheritedSockets
	identity modules.Node
	// credentials authenticate this node to other nodes.
	credentials credentials.Credentials
	// refusedModules are the modules that the cluster did not allow to start here, for example because another node runs them.
	refusedModules []string
}

// lockNodeDir chooses the node's name, and locks the folder of that name in the data dir.
func (s *nodeSetup) lockNodeDir(context.Context) error {
	name, prefix, err := credentials.ConfiguredNodeName(s.settings)
	if err == nil {
		s.nodeDir, err = credentials.ChooseAndLockNodeDir(s.settings, prefix, name)
	}
	return err
}

// releaseNodeDir unlocks the node's folder.
//
// After the first start in an empty data dir, it also cleans up. It deletes the new, unused databases of the modules in
// s.refusedModules.
func (s *nodeSetup) releaseNodeDir(context.Context) error {
	return errors.Join(s.nodeDir.Release(), s.process.firstStart.RemoveRefusedDatabases(s.nodeDir.Name, s.refusedModules))
}

func (s *nodeSetup) openAuditLog(context.Context) error  { return s.process.audit.Open(s.nodeDir.Path) }
func (s *nodeSetup) closeAuditLog(context.Context) error { return s.process.audit.Close() }

// recoverModuleMoves works out which modules this node runs, given the modules that have moved between nodes. It first finishes any move
// that a crash interrupted. Then it takes the -m flag, adds the modules that moved here, and removes the modules that moved away.
func (s *nodeSetup) recoverModuleMoves(ctx context.Context) (err error) {
	config := s.settings
	s.moveJournal = moves.Open(config.Config.Data.Dir, config.IdentityForModuleMoves(s.nodeDir.Name), config.Program.Version)
	s.placement, err = s.moveJournal.Start(ctx, moves.StartParams{ProgramModules: config.Program.ModuleNames(), NewStores: config.NewStores, IsFirstStart: !settings.NodeHasStartedBefore(s.nodeDir), Log: s.log})
	if err != nil {
		return datadir.AddAdviceForUnwritableDir(err, config.Config.Data.Dir)
	}
	s.placement.Log(s.log)
	s.settings = config.WithModules(s.placement.Modules)
	return nil
}

// findRestoredStores finds the stores that were restored from a backup. It must run before loadCredentials, which may create a new
// cluster ID.
func (s *nodeSetup) findRestoredStores(context.Context) error {
	config, c := s.settings, s.settings.Config
	origins, err := topology.ReadOrigins(c.Data.Dir, slices.DeleteFunc(slices.Clone(config.Placed), func(m string) bool { return slices.Contains(config.NewStores, m) }))
	id, _ := datadir.ClusterIDFile{DataDir: c.Data.Dir}.Get() // a later step reports the error
	inCluster := id != "" || c.Bundle != "" || c.ClusterSecret != ""
	s.restored = &homecheck.RestoredStores{DataDir: c.Data.Dir, Origins: origins, PeersMayRejoin: inCluster && len(c.Join) == 0 && !c.StartAlone, Log: s.log}
	return err
}

// recordSupportedSettings writes the names of this release's settings to the node's folder. After a rollback, an older release can
// then tell a newer setting from a typo.
func (s *nodeSetup) recordSupportedSettings(context.Context) error {
	config := s.settings
	return settings.RecordKnownSettings(s.nodeDir, config.Config.Data.Dir, config.Known(), config.Program)
}

func (s *nodeSetup) duplicateInheritedSockets(context.Context) (err error) {
	s.sockets, err = s.process.sockets.Duplicate()
	return err
}

func (s *nodeSetup) closeInheritedSockets(context.Context) error { return s.sockets.Close() }

// createNodeIdentity sets s.identity, which gives modules the node's name, folders and database server. It first validates the backup and
// database settings.
func (s *nodeSetup) createNodeIdentity(ctx context.Context) (err error) {
	if err := settings.ValidateBackupTarget(ctx, s.settings); err != nil {
		return err
	}
	if s.identity, err = newNodeIdentity(s.settings, s.nodeDir); err != nil {
		return err
	}
	settings.LogDatabaseWarnings(s.settings, s.log)
	if s.process.env.OwnsProcess {
		if s.identity.HasCrashed, err = telemetry.RecordCrashes(s.nodeDir.Path); err != nil {
			s.log.Warn("cannot record crashes, so a job that causes them is parked later", "err", err)
		}
	}
	return nil
}

// loadCredentials loads or obtains the node's certificates. It returns credentials.ErrStopped if a signal ends the wait for them.
func (s *nodeSetup) loadCredentials(ctx context.Context) (err error) {
	loader := credentials.Loader{Settings: s.settings, FlagModules: s.process.settings.Placed, Log: s.log, Signals: s.process.signals}
	s.credentials, err = loader.Load(ctx, s.nodeDir)
	return err
}

// newNodeIdentity returns the facts about the node that modules receive, such as its name and folders. They include a new boot ID, which
// is unique to this start of the node.
func newNodeIdentity(s *settings.Settings, dir *datadir.NodeDir) (modules.Node, error) {
	roots, err := settings.LoadRootCAs(s)
	if err != nil {
		return modules.Node{}, err
	}
	server, err := settings.NewPostgresServerLookup(s)
	if err != nil {
		return modules.Node{}, err
	}
	return modules.Node{
		Server: server,
		Name:   dir.Name, Program: s.Program.Name, Version: s.Program.Version, Boot: uuid.NewV7().String(), DataDir: s.Config.Data.Dir, Dir: dir.Path, NewStores: s.NewStores,
		Ports: new(kernel.Ports), HTTPAddr: s.Config.HTTP.Addr, Roots: roots, InDevelopment: s.Placement().InDevelopment,
	}, nil
}
