package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/transport/runtime/testkit/formatstest"
)

// TestFirstRelease decodes the gossip of release 0.1.
func TestFirstRelease(t *testing.T) {
	t.Parallel()
	said := formatstest.LoadMessagesOfRelease(t, "0.1")
	r, err := cluster.DecodeRecord(said["record"])
	require.NoError(t, err)
	require.Equal(t, cluster.NewRecord(cluster.Ready, true, "byyqdh7jk2m4n6p8", "127.0.0.1:7947", "0.1.0",
		cluster.NewModuleRecord("order", 1, cluster.Ready),
		cluster.VersionedModule(cluster.NewModuleRecord("market", 1, cluster.Failing), "1.4.2")), r)
	m, err := cluster.DecodeHomes(said["homes"])
	require.NoError(t, err)
	home := cluster.Home{
		Module: "order", StoreID: "s1", Settled: time.UnixMicro(1770000000000001).UTC(), Node: "n1", Boot: "b1", Addr: "127.0.0.1:7947",
		Epoch: 7, Mark: "b1", Turn: 3,
	}
	other := home
	other.Module = "user"
	require.Equal(t, cluster.NewHomeMessage("byyqdh7jk2m4n6p8", "n1~b1", home, other), m)
}

// TestFirstPages decodes a page of modules from the first release that had pages.
func TestFirstPages(t *testing.T) {
	t.Parallel()
	said := formatstest.LoadMessagesOfRelease(t, "3a36957")["page"]
	m, err := cluster.DecodeHomes(said)
	require.NoError(t, err)
	require.Equal(t, said, m.Encode())
	require.Equal(t, []cluster.ModuleRecord{
		cluster.NewModuleRecord("order", 1, cluster.Ready),
		cluster.VersionedModule(cluster.NewModuleRecord("market", 1, cluster.Failing), "1.4.2"),
	}, cluster.ModulesOnPages(m))
}

// TestFirstKeysAndChains decodes several gossip keys and the chain of a home from the first release that had both.
func TestFirstKeysAndChains(t *testing.T) {
	t.Parallel()
	said := formatstest.LoadMessagesOfRelease(t, "bf0921e")
	r, err := cluster.DecodeRecord(said["record"])
	require.NoError(t, err)
	require.Equal(t, cluster.WithKeys(cluster.NewRecord(cluster.Ready, true, "secret", "10.0.0.5:7947", "0.1.0"), 0xba667178, 7), r)
	m, err := cluster.DecodeHomes(said["homes"])
	require.NoError(t, err)
	require.Equal(t, cluster.NewHomeMessage("shop", "order+1~b1", cluster.Home{
		Module: "order", StoreID: "s1", Settled: time.UnixMicro(1770000000000001).UTC(), Node: "order+1", Boot: "b1", Addr: "10.0.0.5:7947",
		Mark: "b1", Proof: "proof", Chain: "chain",
	}), m)
}
