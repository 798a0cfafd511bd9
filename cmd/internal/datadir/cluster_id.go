package datadir

import (
	"fmt"
	"path/filepath"
	"strings"

	"holon/transport/trust"
)

// ClusterIDFile keeps the cluster's id in the data dir, which the nodes of one machine share.
type ClusterIDFile struct{ DataDir string }

const clusterIDFileName = "cluster.id"

func (c ClusterIDFile) path() string { return filepath.Join(c.DataDir, clusterIDFileName) }

// Get returns the id, empty when the data dir belongs to no cluster yet.
func (c ClusterIDFile) Get() (string, error) {
	raw, err := ReadIfExists(c.path())
	if err != nil {
		return "", fmt.Errorf("cannot read the cluster's ID: %w", err)
	}
	return strings.TrimSpace(string(raw)), nil
}

// Adopt keeps an id unless there is one, and returns the one that is kept.
func (c ClusterIDFile) Adopt(id string) (storedID string, err error) {
	if id == trust.SecretCluster { // it goes with every id, so a data dir must not keep it beyond the secret
		return id, nil
	}
	raw, err := WriteIfAbsent(c.path(), []byte(id+"\n"))
	if err != nil {
		return "", fmt.Errorf("cannot save the cluster's ID in %s: %w", c.path(), err)
	}
	return strings.TrimSpace(string(raw)), nil
}
