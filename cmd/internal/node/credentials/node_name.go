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

// ToldName returns the name that a node is told, by its settings or by its bundle, empty for none. With the bundle of a group, the name
// that the node is told or derives comes after the prefix.
func ToldName(s *settings.Settings) (name, prefix string, err error) {
	if s.Config.Bundle == "" {
		return s.Config.Name, "", nil
	}
	source, err := trust.File(s.Config.Bundle, slog.New(slog.DiscardHandler))
	if err != nil {
		return "", "", badBundle(err)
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

// The folder of a node that has joined with a token has the id of that token in joinedFile, and the modules of its -m in flagsFile.
const (
	joinedFile = "token.id"
	flagsFile  = "token.modules"
)

// ClaimOwnFolder takes the folder of the name that the node is told, else one that it had under another host name, else a default one.
func ClaimOwnFolder(s *settings.Settings, prefix, name string) (*datadir.NodeDir, error) {
	everything := len(s.Placed) == len(s.Program.Modules)
	if name == "" {
		for _, former := range formerNames(s, everything) {
			f, err := datadir.LockNamedNodeDir(s.Config.Data.Dir, former)
			if _, locked := errors.AsType[*storage.LockedError](err); !locked {
				return f, err
			}
		}
	}
	return datadir.LockNodeDir(s.Config.Data.Dir, prefix, name, s.Placed, everything)
}

// formerNames are the nodes of the data dir whose certificate this node may go on with: a container gets a new host name when it is made
// anew on the same volume, and its token may be used up. There are none where the default name has a certificate, or where the node has
// another token, as on the copy of a machine.
func formerNames(s *settings.Settings, everything bool) (names []string) {
	if _, err := ReadAuthority(s.Config.Data.Dir); !errors.Is(err, trust.ErrNoKey) || s.Config.Bundle != "" || s.Config.ClusterSecret != "" {
		return nil
	}
	usual, _ := datadir.UsualName(s.Config.Data.Dir, s.Placed, everything) // ClaimFolder tells what is wrong
	token, _ := trust.ParseToken(s.JoinToken)                              // and the loader
	nodes := filepath.Join(s.Config.Data.Dir, admin.NodesDir)
	entries, _ := os.ReadDir(nodes)
	for _, e := range entries {
		text, _ := os.ReadFile(filepath.Join(nodes, e.Name(), BundleFile))
		b, err := trust.ParseBundle(text)
		if err != nil || b.Node != e.Name() {
			continue
		}
		if b.Node == usual {
			return nil
		}
		joined, _ := os.ReadFile(filepath.Join(nodes, e.Name(), joinedFile))
		sameToken := s.JoinToken == "" || strings.TrimSpace(string(joined)) == token.ID()
		if sameToken && sameModules(s, b) {
			names = append(names, b.Node)
		}
	}
	return names
}

// sameModules reports whether the holder of a certificate has joined with this node's modules, or has got exactly those by moves since.
func sameModules(s *settings.Settings, b *trust.Bundle) bool {
	dir := s.Config.Data.Dir
	former := moves.Node{Name: b.Node, Flags: slices.Sorted(slices.Values(b.Modules))} // what earlier releases asked for
	if text, err := os.ReadFile(filepath.Join(dir, admin.NodesDir, b.Node, flagsFile)); err == nil {
		former.Flags = strings.Fields(string(text))
	}
	records, _ := moves.Read(dir) // the start tells when they cannot be read
	return slices.Equal(former.Flags, s.Placed) || slices.Equal(records.Place(former, s.Program.ModuleNames()).Placed, s.Placed)
}
