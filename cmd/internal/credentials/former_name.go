package credentials

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/folder"
	"holon/cmd/internal/settings"
	"holon/modules/storage"
	"holon/transport/trust"
)

// joinedFile is in the folder of a node that has joined with a token, and has the id of that token.
const joinedFile = "token.id"

// ClaimOwnFolder takes the folder of the name that the node is told, else one that it had under another host name, else a default one.
func ClaimOwnFolder(s *settings.Settings, prefix, name string) (*folder.Folder, error) {
	everything := len(s.Placed) == len(s.Program.Modules)
	if name == "" {
		for _, former := range formerNames(s, everything) {
			f, err := folder.Claim(s.Config.Data.Dir, former)
			if _, locked := errors.AsType[*storage.LockedError](err); !locked {
				return f, err
			}
		}
	}
	return folder.ClaimFolder(s.Config.Data.Dir, prefix, name, s.Placed, everything)
}

// formerNames are the nodes of the data dir whose certificate this node may go on with: a container gets a new host name when it is made
// anew on the same volume, and its token may be used up. There are none where the default name has a certificate, or where the node has
// another token, as on the copy of a machine.
func formerNames(s *settings.Settings, everything bool) (names []string) {
	if _, err := ReadAuthority(s.Config.Data.Dir); !errors.Is(err, trust.ErrNoKey) || s.Config.Bundle != "" || s.Config.ClusterSecret != "" {
		return nil
	}
	usual, _ := folder.UsualName(s.Config.Data.Dir, s.Placed, everything) // ClaimFolder tells what is wrong
	token, _ := trust.ParseToken(s.Token)                                 // and the loader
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
		sameToken := s.Token == "" || strings.TrimSpace(string(joined)) == token.ID()
		if sameToken && slices.Equal(slices.Sorted(slices.Values(b.Modules)), s.Placed) {
			names = append(names, b.Node)
		}
	}
	return names
}
