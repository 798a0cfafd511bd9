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

// basis is what a node has before its graph, which is made of it. Its methods are the first steps of the start.
type basis struct {
	process *life
	log     *slog.Logger

	// settings are those of life, and after the step "moves" have the modules that the node really runs.
	settings *settings.Settings
	folder   *datadir.NodeDir
	// book has the node's moves, and placement is what they made of -m at the start.
	book      *moves.Journal
	placement moves.Placement
	restored  *homecheck.Restored
	// given are this node's copies of the inherited sockets.
	given    ports.Sockets
	identity modules.Node
	// credentials are what the node proves itself with.
	credentials credentials.Credentials
	// refused are the modules that the cluster kept from starting here. A new data dir does not keep their stores.
	refused []string
}

func (b *basis) claimFolder(context.Context) error {
	name, prefix, err := credentials.ConfiguredName(b.settings)
	if err == nil {
		b.folder, err = credentials.LockOwnNodeDir(b.settings, prefix, name)
	}
	return err
}

func (b *basis) releaseFolder(context.Context) error {
	return errors.Join(b.folder.Release(), b.process.dir.RemoveRefusedData(b.folder.Name, b.refused))
}

func (b *basis) openAudit(context.Context) error  { return b.process.audit.Open(b.folder.Path) }
func (b *basis) closeAudit(context.Context) error { return b.process.audit.Close() }

// followMoves finishes the moves that a crash has interrupted, and corrects -m by those that were made.
func (b *basis) followMoves(ctx context.Context) (err error) {
	s := b.settings
	b.book = moves.Open(s.Config.Data.Dir, s.MoveIdentity(b.folder.Name), s.Program.Version)
	b.placement, err = b.book.Start(ctx, moves.StartParams{ProgramModules: s.Program.ModuleNames(), NewStores: s.NewStores, IsFirstStart: !settings.HasStartedBefore(b.folder), Log: b.log})
	if err != nil {
		return datadir.ExplainDirError(err, s.Config.Data.Dir)
	}
	b.placement.Log(b.log)
	b.settings = s.WithModules(b.placement.Modules)
	return nil
}

// findRestored looks for stores that come from a backup. It runs before the certificates are loaded, which may begin a new cluster.
func (b *basis) findRestored(context.Context) error {
	s, c := b.settings, b.settings.Config
	origins, err := topology.ReadOrigins(c.Data.Dir, slices.DeleteFunc(slices.Clone(s.Placed), func(m string) bool { return slices.Contains(s.NewStores, m) }))
	id, _ := datadir.ClusterIDFile{DataDir: c.Data.Dir}.Get() // a later step reports the error
	inCluster := id != "" || c.Bundle != "" || c.ClusterSecret != ""
	b.restored = &homecheck.Restored{DataDir: c.Data.Dir, Origins: origins, MayBeFound: inCluster && len(c.Join) == 0 && !c.StartAlone, Log: b.log}
	return err
}

func (b *basis) noteSettings(context.Context) error {
	s := b.settings
	return settings.RecordKnownSettings(b.folder, s.Config.Data.Dir, s.Known(), s.Program.Version)
}

func (b *basis) copySockets(context.Context) (err error) {
	b.given, err = b.process.sockets.Copy()
	return err
}

func (b *basis) closeSockets(context.Context) error { return b.given.Close() }

func (b *basis) identify(ctx context.Context) (err error) {
	if err := settings.CheckBackup(ctx, b.settings); err != nil {
		return err
	}
	if b.identity, err = identity(b.settings, b.folder); err == nil {
		settings.LogDatabaseWarnings(b.settings, b.log)
	}
	return err
}

func (b *basis) loadCredentials(ctx context.Context) (err error) {
	loader := credentials.Loader{Settings: b.settings, FlagModules: b.process.settings.Placed, Log: b.log, Signals: b.process.signals}
	b.credentials, err = loader.Load(ctx, b.folder)
	return err
}

// identity is what the modules may know of the process.
func identity(s *settings.Settings, f *datadir.NodeDir) (modules.Node, error) {
	boot, err := uuid.NewV7()
	if err != nil {
		return modules.Node{}, fmt.Errorf("make a boot id: %w", err)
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
		Name:   f.Name, Program: s.Program.Name, Version: s.Program.Version, Boot: boot.String(), DataDir: s.Config.Data.Dir, Dir: f.Path, NewStores: s.NewStores,
		Ports: new(modules.Ports), HTTPAddr: s.Config.HTTP.Addr, Roots: roots,
	}, nil
}
