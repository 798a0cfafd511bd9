package datadir

import (
	"fmt"
	"path/filepath"
	"strings"

	"holon/transport/trust"
)

// ClusterID keeps the cluster's id in the data dir, which the nodes of one machine share.
type ClusterID struct{ DataDir string }

const clusterFile = "cluster.id"

func (c ClusterID) path() string { return filepath.Join(c.DataDir, clusterFile) }

// Get returns the id, empty when the data dir belongs to no cluster yet.
func (c ClusterID) Get() (string, error) {
	raw, err := ReadIfExists(c.path())
	if err != nil {
		return "", fmt.Errorf("read the cluster's id: %w", err)
	}
	return strings.TrimSpace(string(raw)), nil
}

// Adopt keeps an id unless there is one, and returns the one that is kept.
func (c ClusterID) Adopt(id string) (kept string, err error) {
	if id == trust.SecretCluster { // it goes with every id, so a data dir must not keep it beyond the secret
		return id, nil
	}
	raw, err := KeepFirst(c.path(), []byte(id+"\n"))
	if err != nil {
		return "", fmt.Errorf("keep the cluster's id in %s: %w", c.path(), err)
	}
	return strings.TrimSpace(string(raw)), nil
}
