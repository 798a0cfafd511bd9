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
	"holon/modules/runtime/db/disk"
	"holon/transport/runtime/peers/trust"
)

// ConfiguredNodeName returns the node's name from its settings or its certificate file, or "" if neither has a name.
//
// Replicas may share one certificate, which then holds a name prefix instead of a name. The caller must put that prefix before the
// node's name.
func ConfiguredNodeName(s *settings.Settings) (name, prefix string, err error) {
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

// ChooseAndLockNodeDir chooses the node's name, and locks the folder of that name in the data dir. A configured name has priority. Next
// comes the node's previous name, in case the host name has changed. The last choice is a default name.
func ChooseAndLockNodeDir(s *settings.Settings, prefix, name string) (*datadir.NodeDir, error) {
	runsAllModules := len(s.Placed) == len(s.Program.Modules)
	if name == "" {
		for _, previousName := range previousNodeNames(s, runsAllModules) {
			f, err := datadir.LockNamedNodeDir(s.Config.Data.Dir, previousName)
			if _, locked := errors.AsType[*disk.LockedError](err); !locked {
				return f, err
			}
		}
	}
	return datadir.LockNodeDir(s.Config.Data.Dir, prefix, name, s.Placed, runsAllModules)
}

// previousNodeNames returns the names that this node may have had before its host name changed. A container that is recreated on the
// same volume must reuse its old name and certificate, because its join token may be used up.
//
// The result is empty if there is a certificate for the default name. Names that joined with a different token are omitted, because
// they may stem from a cloned machine.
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
		if sameToken && certOwnerRanSameModules(s, b) {
			names = append(names, b.Node)
		}
	}
	return names
}

// certOwnerRanSameModules reports whether a saved certificate belongs to a node that ran the same modules as this node will. It accepts
// the modules with which that node joined, and also the modules that it had after later moves.
func certOwnerRanSameModules(s *settings.Settings, b *trust.Bundle) bool {
	dir := s.Config.Data.Dir
	// Earlier releases did not save the node's -m flag in a file. Without that file, assume that the flag listed the modules in the
	// certificate.
	previous := moves.Node{Name: b.Node, FlagModules: slices.Sorted(slices.Values(b.Modules))}
	if text, err := os.ReadFile(filepath.Join(dir, admin.NodesDir, b.Node, flagModulesFile)); err == nil {
		previous.FlagModules = strings.Fields(string(text))
	}
	records, _ := moves.Read(dir) // the node's start reports this error
	return slices.Equal(previous.FlagModules, s.Placed) || slices.Equal(records.Placement(previous, s.Program.ModuleNames()).Modules, s.Placed)
}
