package datadir

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"holon/cmd/internal/admin"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/upgrade"
)

const (
	// maxDefaultNameLen limits the length of a generated node name. It leaves space for a suffix such as "-2", which makes the name
	// unique.
	maxDefaultNameLen = loader.MaxName - len("-100")
	// These lengths apply when a generated node name is too long. The name keeps the last hostTailLen bytes of the host name, where
	// replicas differ, and at most maxModuleSuffixLen bytes of the module list.
	hostTailLen, maxModuleSuffixLen = 16, 24
)

var (
	invalidNameChars = regexp.MustCompile(`[^A-Za-z0-9_-]+`)
	// hostPrefixPattern matches the first label of a host name and any numeric labels after it, as in web.2 or 10.0.1.5.
	hostPrefixPattern = regexp.MustCompile(`^[^.]*((\.[0-9]+)+(\.|$))?`)
)

// DefaultNodeName generates a node name from the host name and the modules that the node runs. It is used if the operator gives no
// name.
func DefaultNodeName(dataDir string, nodeModules []string, runsAllModules bool) (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("cannot read the host name to name the node: %w (give a name with --name)", err)
	}
	switch {
	case runsAllModules:
		nodeModules = nil
	case len(nodeModules) == 0:
		nodeModules = []string{loader.None}
	}
	return defaultNameForHost(dataDir, host, nodeModules), nil
}

// defaultNameForHost returns <host> if modules is empty, and otherwise <host>-<modules>. A name that is too long or has invalid
// characters gets a hash in place of the lost part, so that two hosts get different names.
func defaultNameForHost(dataDir, host string, modules []string) string {
	suffix := ""
	if len(modules) > 0 {
		suffix = "-" + strings.Join(modules, "-")
	}
	if name := upgrade.TruncatedNodeName(filepath.Join(dataDir, admin.NodesDir), host, suffix); name != "" {
		return name
	}
	hostPrefix := strings.ReplaceAll(strings.TrimSuffix(hostPrefixPattern.FindString(host), "."), ".", "-")
	name := strings.TrimLeft(invalidNameChars.ReplaceAllString(hostPrefix, "-"), "-_")
	if name == hostPrefix && name != "" && len(name+suffix) <= maxDefaultNameLen {
		return name + suffix
	}
	sum := sha256.Sum256([]byte(host + suffix))
	hash := hex.EncodeToString(sum[:3])
	suffix = suffix[:min(len(suffix), maxModuleSuffixLen)]
	maxHostLen := maxDefaultNameLen - len(hash) - len(suffix) - len("--")
	parts := []string{name, hash}
	if len(name) > maxHostLen {
		parts = []string{name[:maxHostLen-hostTailLen], hash, name[len(name)-hostTailLen:]}
	}
	return strings.TrimLeft(strings.Join(parts, "-"), "-") + suffix
}
