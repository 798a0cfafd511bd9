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

// ConfiguredName returns the name that a node is told, by its settings or by its bundle, empty for none. With the bundle of a group, the name
// that the node is told or derives comes after the prefix.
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

// The folder of a node that has joined with a token has the id of that token in tokenIDFile, and the modules of its -m in flagModulesFile.
const (
	tokenIDFile     = "token.id"
	flagModulesFile = "token.modules"
)

// LockOwnNodeDir takes the folder of the name that the node is told, else one that it had under another host name, else a default one.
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

// previousNodeNames are the nodes of the data dir whose certificate this node may go on with: a container gets a new host name when it is made
// anew on the same volume, and its token may be used up. There are none where the default name has a certificate, or where the node has
// another token, as on the copy of a machine.
func previousNodeNames(s *settings.Settings, runsAllModules bool) (names []string) {
	if _, err := ReadAuthority(s.Config.Data.Dir); !errors.Is(err, trust.ErrNoKey) || s.Config.Bundle != "" || s.Config.ClusterSecret != "" {
		return nil
	}
	defaultName, _ := datadir.DefaultNodeName(s.Config.Data.Dir, s.Placed, runsAllModules) // ClaimFolder tells what is wrong
	token, _ := trust.ParseToken(s.JoinToken)                                              // and the loader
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

// hadSameModules reports whether the holder of a certificate has joined with this node's modules, or has got exactly those by moves since.
func hadSameModules(s *settings.Settings, b *trust.Bundle) bool {
	dir := s.Config.Data.Dir
	previous := moves.Node{Name: b.Node, FlagModules: slices.Sorted(slices.Values(b.Modules))} // what earlier releases asked for
	if text, err := os.ReadFile(filepath.Join(dir, admin.NodesDir, b.Node, flagModulesFile)); err == nil {
		previous.FlagModules = strings.Fields(string(text))
	}
	records, _ := moves.Read(dir) // the start tells when they cannot be read
	return slices.Equal(previous.FlagModules, s.Placed) || slices.Equal(records.Placement(previous, s.Program.ModuleNames()).Modules, s.Placed)
}
