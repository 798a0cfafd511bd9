package lifecycle

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/http/adapter"
)

func TestLockedOutModuleIsAnnouncedAsFailing(t *testing.T) {
	t.Parallel()
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		node := f.Add(nil)
		s := &State{Cluster: node.Cluster, Handlers: new(adapter.Adapter)}
		s.ready.Store(true)
		stateAfter := func(fault error) cluster.State {
			<-time.After(time.Second) // the view follows with a delay; this clock is synctest's
			s.announceLockouts(map[string]error{"work": fault})
			<-time.After(time.Second)
			m, _ := node.View().Self.Module("work")
			return m.State
		}
		lockedOut := fmt.Errorf("renew the lease: %w", new(migrate.NewerStoreError))
		s.AnnounceModule("work", true)
		require.Equal(t, cluster.Ready, stateAfter(errors.New("the server is down")))
		require.Equal(t, cluster.Failing, stateAfter(lockedOut))
		require.Equal(t, cluster.Ready, stateAfter(nil))

		s.AnnounceModule("work", false)
		require.Equal(t, cluster.Starting, stateAfter(lockedOut), "a module that restarts must get no calls at all")
	})
}
