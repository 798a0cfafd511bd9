package datadir

import (
	"fmt"
	"path/filepath"
	"strings"

	"holon/transport/runtime/peers/trust"
)

// ClusterIDFile stores the cluster's ID in the data dir. All nodes of that data dir share the file.
type ClusterIDFile struct{ DataDir string }

const clusterIDFileName = "cluster.id"

func (c ClusterIDFile) path() string { return filepath.Join(c.DataDir, clusterIDFileName) }

// Get returns the ID, or "" if the data dir belongs to no cluster yet.
func (c ClusterIDFile) Get() (string, error) {
	raw, err := ReadIfExists(c.path())
	if err != nil {
		return "", fmt.Errorf("cannot read the cluster's ID: %w", err)
	}
	return strings.TrimSpace(string(raw)), nil
}

// Adopt saves id as the cluster's ID, unless the file already holds an ID. It returns the ID that applies from now on.
func (c ClusterIDFile) Adopt(id string) (storedID string, err error) {
	if id == trust.SecretCluster { // this ID matches every cluster, so it must not outlive the cluster secret in a file
		return id, nil
	}
	raw, err := WriteIfAbsent(c.path(), []byte(id+"\n"))
	if err != nil {
		return "", fmt.Errorf("cannot save the cluster's ID in %s: %w", c.path(), err)
	}
	return strings.TrimSpace(string(raw)), nil
}
