package watching_test

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/tenancy"
)

const tenant tenancy.Name = "tenant"

// watchTenants runs the module eye on the node. Its watchers wait until the test takes texts such as "7: 1" and "7: missed".
func (n *node) watchTenants(t *testing.T) <-chan string {
	received := make(chan string)
	record := func(ctx context.Context, what any) {
		select {
		case received <- fmt.Sprint(tenant.Of(ctx).ID, ": ", what):
		case <-ctx.Done():
		}
	}
	n.startReceiver(t,
		delivery.Watch(counted, func(ctx context.Context, i int) { record(ctx, i) }),
		delivery.Missed(func(ctx context.Context) { record(ctx, "missed") }))
	return received
}

func (n *node) commitFor(id, data string) {
	e := &model.Event{Topic: counted.Name, Schema: 1, Data: []byte(data)}
	model.SetEncodedValuesOfEvent(e, "tenant="+id)
	n.hub.CommitHooks(topics)[counted.Name](e)
}

// TestBurstLosesOnlyItsOwnEvents overruns the queue of a local instance, of the publisher, and of an instance on another node.
func TestBurstLosesOnlyItsOwnEvents(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"local", "publisher", "receiver"} {
		for size, burst := range map[string]struct{ count, padding int }{"many": {9000, 0}, "large": {80, 256 << 10}} {
			t.Run(place+"/"+size, func(t *testing.T) {
				t.Parallel()
				c := newCluster(t)
				sky := c.startNode("sky", "sky")
				eye := sky
				if place != "local" {
					eye = c.startNode("eye", "eye")
					c.setInstances(sky, eye)
				}
				received := eye.watchTenants(t)
				if place == "publisher" {
					eye.hub.Dispatcher.Withdraw("eye")
				}
				sky.commitFor("2", "1")
				for i := range burst.count {
					sky.commitFor("1", strconv.Itoa(i)+strings.Repeat(" ", burst.padding))
					if i == 2 {
						sky.commitFor("2", "2")
					}
				}
				sky.commitFor("2", "3")
				eye.hub.Dispatcher.Serve("eye")

				var others []string
				for text := range received {
					if !strings.HasPrefix(text, "1: ") {
						others = append(others, text)
					}
					if text == "2: 3" {
						break
					}
				}
				require.Equal(t, []string{"2: 1", "2: 2", "2: 3"}, others)
			})
		}
	}
}

func TestLossIsReportedForItsTenant(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	sky, eye := c.startNode("sky", "sky"), c.startNode("eye", "eye")
	received := eye.watchTenants(t)
	c.setInstances(sky, eye)

	sky.commitFor("1", `"no number"`)
	require.Equal(t, "1: missed", <-received, "a watcher has failed")

	eye.hub.Dispatcher.Withdraw("eye")
	sky.commitFor("%22acme%22", strings.Repeat(" ", 17<<20))
	eye.hub.Dispatcher.Serve("eye")
	require.Equal(t, "acme: missed", <-received, "the publisher has dropped the event")

	request := &wire.Request{Method: "eye.eye#watch", Caller: "sky", Body: []byte(`{"missed":true}`)}
	require.NoError(t, eye.hub.Dispatcher.HandleRequest(t.Context(), request, new(bytes.Buffer)))
	require.Equal(t, ": missed", <-received, "release 0.6 names no tenant")
}
