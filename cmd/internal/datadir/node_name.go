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
	"holon/configs"
)

const (
	// maxDefaultName leaves room for the number of a twin.
	maxDefaultName = configs.MaxName - len("-100")
	// A shortened name keeps so many bytes of the end of the host name, where replicas differ, and of the modules.
	keptOfHost, keptOfModules = 16, 24
)

var (
	notInName = regexp.MustCompile(`[^A-Za-z0-9_-]+`)
	// numberedHost matches what a host name begins with: its first label, and the numbers that follow, as in web.2 or 10.0.1.5.
	numberedHost = regexp.MustCompile(`^[^.]*((\.[0-9]+)+(\.|$))?`)
)

// UsualName is the default name on this host.
func UsualName(dataDir string, placed []string, everything bool) (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("find the host's name for the node: %w (or give one with --name)", err)
	}
	switch {
	case everything:
		placed = nil
	case len(placed) == 0:
		placed = []string{configs.None}
	}
	return defaultName(dataDir, host, placed), nil
}

// defaultName is <host> for a node with all modules and <host>-<modules> for any other. A name that is too long or has odd characters
// gets a hash in place of what it loses, so that two hosts do not get the same.
func defaultName(dataDir, host string, some []string) string {
	suffix := ""
	if len(some) > 0 {
		suffix = "-" + strings.Join(some, "-")
	}
	// Earlier releases only cut the name. A node keeps that one, because its certificate and what it remembers are in that folder.
	label, _, _ := strings.Cut(host, ".")
	if former := cut(label+suffix, maxDefaultName); former != "" {
		if info, err := os.Stat(filepath.Join(dataDir, admin.NodesDir, former)); err == nil && info.IsDir() {
			return former
		}
	}
	plain := strings.ReplaceAll(strings.TrimSuffix(numberedHost.FindString(host), "."), ".", "-")
	name := strings.TrimLeft(notInName.ReplaceAllString(plain, "-"), "-_")
	if name == plain && name != "" && len(name+suffix) <= maxDefaultName {
		return name + suffix
	}
	sum := sha256.Sum256([]byte(host + suffix))
	hash, suffix := hex.EncodeToString(sum[:3]), cut(suffix, keptOfModules)
	room := maxDefaultName - len(hash) - len(suffix) - len("--")
	parts := []string{name, hash}
	if len(name) > room {
		parts = []string{name[:room-keptOfHost], hash, name[len(name)-keptOfHost:]}
	}
	return strings.TrimLeft(strings.Join(parts, "-"), "-") + suffix
}

func cut(s string, n int) string { return s[:min(len(s), n)] }
