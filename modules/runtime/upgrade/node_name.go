package upgrade

import (
	"os"
	"path/filepath"
	"strings"
)

// truncatedNameLen is the length at which early releases cut off a generated node name.
const truncatedNameLen = 59

// TruncatedNodeName returns the name that an early release has generated for a node, or "" if nodesDir has no folder of that name. suffix
// lists the node's modules. The node keeps such a name, because its certificate and the records of its moves contain it.
func TruncatedNodeName(nodesDir, host, suffix string) string {
	label, _, _ := strings.Cut(host, ".")
	name := label + suffix
	name = name[:min(len(name), truncatedNameLen)]
	if info, err := os.Stat(filepath.Join(nodesDir, name)); err != nil || !info.IsDir() {
		return ""
	}
	return name
}
