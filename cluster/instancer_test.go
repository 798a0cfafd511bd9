package cluster_test

import (
	"testing"

	"github.com/go-kit/kit/sd"
	"github.com/stretchr/testify/require"

	"holon/cluster"
)

func TestInstancerKeepsAModuleThatRestarts(t *testing.T) {
	t.Parallel()
	f := cluster.NewFeed()
	defer f.Close()
	without := cluster.Node{Name: "d", Boot: "b", Addr: "d:1", State: cluster.Ready}
	require.True(t, f.Publish(&cluster.View{Nodes: []cluster.Node{
		node("a", cluster.Ready, cluster.Ready), node("b", cluster.Ready, cluster.Starting), node("c", cluster.Starting, cluster.Starting), without,
	}}))
	i, events := f.Instancer("work"), make(chan sd.Event)
	i.Register(events)
	defer i.Deregister(events)
	require.Equal(t, []string{"a~b@a:1;ready", "b~b@b:1;draining"}, (<-events).Instances)
}
