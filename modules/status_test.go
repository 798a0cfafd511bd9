package modules_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/kernel"
)

func TestStatusTable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := kernel.NewStatusTable()
		require.Equal(t, []kernel.ModuleStatus{}, b.All(), "nothing is a list too")
		began := time.Now().UTC()
		for _, name := range []string{"user", "gateway", "order"} {
			b.Set(name, kernel.Starting)
		}
		<-time.After(time.Second) // takes no real time in a synctest bubble
		b.Set("order", kernel.Ready)
		require.Equal(t, []kernel.ModuleStatus{
			{Module: "gateway", State: kernel.Starting, Since: began},
			{Module: "order", State: kernel.Ready, Since: began.Add(time.Second)},
			{Module: "user", State: kernel.Starting, Since: began},
		}, b.All(), "by name, each in its last state and since then")
	})
}

func TestStatusTableIsSafeForConcurrentUse(t *testing.T) {
	t.Parallel()
	b := kernel.NewStatusTable()
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for range 100 {
				b.Set(fmt.Sprint("m", i), kernel.Ready)
				b.All()
			}
		})
	}
	all.Wait()
	require.Len(t, b.All(), 8)
}
