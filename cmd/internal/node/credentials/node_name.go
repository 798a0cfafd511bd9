package credentials

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/settings"
	"holon/modules/storage"
	"holon/transport/trust"
)

// ConfiguredName returns the node's name from its settings or its bundle, or "" if neither has one. A bundle for a group of replicas
// gives a prefix instead, which goes before the configured or default name.
func ConfiguredName(s *settings.Settings) (name, prefix string, err error) {
	if s.Config.Bundle == "" {
		return s.Config.Name, "", nil
	}
	source, err := trust.File(s.Config.Bundle, slog.New(slog.DiscardHandler))
	if err != nil {
		return "", "", invalidBundleError(err)
	}
	b, err := source.Bundle()
	if err != nil {
		return "", "", err
	}
	if s.Config.Name != "" || b.Group() != "" {
		return s.Config.Name, b.NamePrefix(), nil
	}
	return b.Node, "", nil
}

// A node that has joined with a token keeps two files in its folder. tokenIDFile holds the token's ID, and flagModulesFile the modules
// of its -m flag.
const (
	tokenIDFile     = "token.id"
	flagModulesFile = "token.modules"
)

// LockOwnNodeDir chooses the node's name and locks its folder. It prefers the configured name, then a name that the node had under
// another host name, and then a default name.
func LockOwnNodeDir(s *settings.Settings, prefix, name string) (*datadir.NodeDir, error) {
	runsAllModules := len(s.Placed) == len(s.Program.Modules)
	if name == "" {
		for _, previousName := range previousNodeNames(s, runsAllModules) {
			f, err := datadir.LockNamedNodeDir(s.Config.Data.Dir, previousName)
			if _, locked := errors.AsType[*storage.LockedError](err); !locked {
				return f, err
			}
		}
	}
	return datadir.LockNodeDir(s.Config.Data.Dir, prefix, name, s.Placed, runsAllModules)
}

// previousNodeNames returns the nodes of the data dir whose name and certificate this node may take over. A container that is
// recreated on the same volume needs that: it has a new host name, and its token may be used up.
//
// The result is empty if the default name already has a certificate. Nodes that joined with a different token are omitted, as on a
// cloned machine.
func previousNodeNames(s *settings.Settings, runsAllModules bool) (names []string) {
	if _, err := ReadAuthority(s.Config.Data.Dir); !errors.Is(err, trust.ErrNoKey) || s.Config.Bundle != "" || s.Config.ClusterSecret != "" {
		return nil
	}
	defaultName, _ := datadir.DefaultNodeName(s.Config.Data.Dir, s.Placed, runsAllModules) // LockNodeDir reports this error
	token, _ := trust.ParseToken(s.JoinToken)                                              // Loader.Load reports this one
	nodes := filepath.Join(s.Config.Data.Dir, admin.NodesDir)
	entries, _ := os.ReadDir(nodes)
	for _, e := range entries {
		text, _ := os.ReadFile(filepath.Join(nodes, e.Name(), BundleFile))
		b, err := trust.ParseBundle(text)
		if err != nil || b.Node != e.Name() {
			continue
		}
		if b.Node == defaultName {
			return nil
		}
		tokenID, _ := os.ReadFile(filepath.Join(nodes, e.Name(), tokenIDFile))
		sameToken := s.JoinToken == "" || strings.TrimSpace(string(tokenID)) == token.ID()
		if sameToken && hadSameModules(s, b) {
			names = append(names, b.Node)
		}
	}
	return names
}

// hadSameModules reports whether the holder of a certificate ran the modules that this node is to run. It compares the modules that
// the holder joined with, and those that it has after its moves.
func hadSameModules(s *settings.Settings, b *trust.Bundle) bool {
	dir := s.Config.Data.Dir
	// Earlier releases wrote no flagModulesFile, and requested exactly the modules of -m.
	previous := moves.Node{Name: b.Node, FlagModules: slices.Sorted(slices.Values(b.Modules))}
	if text, err := os.ReadFile(filepath.Join(dir, admin.NodesDir, b.Node, flagModulesFile)); err == nil {
		previous.FlagModules = strings.Fields(string(text))
	}
	records, _ := moves.Read(dir) // the node's start reports this error
	return slices.Equal(previous.FlagModules, s.Placed) || slices.Equal(records.Placement(previous, s.Program.ModuleNames()).Modules, s.Placed)
}
