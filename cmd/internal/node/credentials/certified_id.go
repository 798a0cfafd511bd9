package credentials

import (
	"cmp"

	"holon/cluster"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/settings"
	"holon/transport/trust"
)

// secretID is the id of a node with a cluster secret. The data dir keeps its own, for the day that it runs without one again.
type secretID struct{}

func (secretID) Get() (string, error) { return trust.SecretCluster, nil }

func (secretID) Adopt(string) (string, error) { return trust.SecretCluster, nil }

// maxClusterID is the longest id that gossip carries, in bytes. Nodes make one of their own where the certificate has a longer one.
const maxClusterID = 40

// certifiedID is the id of the data dir, and until that has one the id in the node's certificate. So no replica has to be the first.
type certifiedID struct {
	datadir.ClusterID
	certified string
}

func (c certifiedID) Get() (string, error) {
	id, err := c.ClusterID.Get()
	return cmp.Or(id, c.certified), err
}

// ClusterID returns where the node has its id from. With --insecure-network it may be joining nodes that know only the id they have.
func (c Credentials) ClusterID(s *settings.Settings) cluster.IDStore {
	kept := datadir.ClusterID{DataDir: s.Config.Data.Dir}
	switch {
	case s.Config.InsecureNetwork:
		return kept
	case c.Secret:
		return secretID{}
	case c.cluster != "" && len(c.cluster) <= maxClusterID:
		return certifiedID{kept, c.cluster}
	}
	return kept
}
