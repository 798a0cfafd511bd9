package modules_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
)

func TestStatusTable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := modules.NewStatusTable()
		require.Equal(t, []modules.ModuleStatus{}, b.All(), "nothing is a list too")
		began := time.Now().UTC()
		for _, name := range []string{"user", "gateway", "order"} {
			b.Set(name, modules.Starting)
		}
		<-time.After(time.Second) // takes no real time in a synctest bubble
		b.Set("order", modules.Ready)
		require.Equal(t, []modules.ModuleStatus{
			{Module: "gateway", State: modules.Starting, Since: began},
			{Module: "order", State: modules.Ready, Since: began.Add(time.Second)},
			{Module: "user", State: modules.Starting, Since: began},
		}, b.All(), "by name, each in its last state and since then")
	})
}

func TestStatusTableIsSafeForConcurrentUse(t *testing.T) {
	t.Parallel()
	b := modules.NewStatusTable()
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for range 100 {
				b.Set(fmt.Sprint("m", i), modules.Ready)
				b.All()
			}
		})
	}
	all.Wait()
	require.Len(t, b.All(), 8)
}
