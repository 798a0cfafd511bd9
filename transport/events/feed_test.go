package events_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/tenancy"
)

func TestFeedDisconnectsOnlyTheClientThatIsBehind(t *testing.T) {
	t.Parallel()
	var feed events.Feed[int]
	feed.Send(t.Context(), -2)
	behind := feed.Follow(t.Context())
	feed.Send(t.Context(), -1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	inTime := feed.Follow(ctx)
	var sent, got []int
	for i := range 1024 {
		feed.Send(t.Context(), i)
		sent = append(sent, i)
	}
	require.Empty(t, slices.Collect(behind))
	for e := range inTime {
		got = append(got, e)
		cancel()
	}
	require.Equal(t, sent, got)
}

// pipe is a stream that ends with its context.
type pipe struct {
	io.Writer

	ctx context.Context
}

func (p pipe) Wait(news <-chan struct{}, d time.Duration) error {
	select {
	case <-news:
	case <-time.After(d):
	case <-p.ctx.Done():
		return errors.New("over")
	}
	return nil
}

func TestFeedServesUntilEventsAreMissed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var feed events.Feed[string]
		send := func(text string) {
			feed.Send(t.Context(), text)
			synctest.Wait()
		}
		var out bytes.Buffer
		served := make(chan error)
		go func() {
			served <- feed.Serve(pipe{&out, t.Context()}, func(s string) (any, bool) { return s, s != "secret" })
		}()
		synctest.Wait()
		send("two\nlines")
		<-time.After(4 * time.Second)
		send("secret") // a hidden event does not delay the keep-alive comment
		<-time.After(2 * time.Second)
		feed.Disconnect(t.Context())
		require.ErrorIs(t, <-served, events.ErrMissed)
		require.Equal(t, ":\n\ndata: \"two\\nlines\"\n\n:\n\n", out.String())
	})
}

// contextPipe is a stream that has a request, as web.Stream does.
type contextPipe struct{ pipe }

func (p contextPipe) Context() context.Context { return p.ctx }

func TestFeedKeepsTenantsApart(t *testing.T) {
	t.Parallel()
	const name tenancy.Name = "tenant"
	with := callctx.WithEncodedValues
	for _, markedSide := range []string{"sender", "client"} {
		for clientValues, want := range map[string]string{"tenant=1": "1 0", "plan=1&tenant=2": "2 0", "": "0"} {
			synctest.Test(t, func(t *testing.T) {
				sender := t.Context()
				client, stop := context.WithCancel(with(t.Context(), clientValues))
				if markedSide == "sender" {
					sender = name.Mark(sender)
				} else {
					client = name.Mark(client)
				}
				var feed events.Feed[int]
				var out bytes.Buffer
				go func() { _ = feed.Serve(contextPipe{pipe{&out, client}}, func(e int) (any, bool) { return e, true }) }()
				synctest.Wait()
				feed.Send(with(sender, "tenant=1"), 1)
				feed.Send(with(sender, "plan=2&tenant=2"), 2)
				feed.Send(tenancy.MarkShared(sender), 0)
				feed.Send(sender, 3)
				feed.Send(with(sender, "tenant=%2A"), 4)
				synctest.Wait()
				stop()
				got := strings.Fields(strings.NewReplacer("data:", "", ":", "").Replace(out.String()))
				require.Equal(t, want, strings.Join(got, " "), clientValues)
			})
		}
	}
}

func ofTenant(ctx context.Context, id string) context.Context {
	return tenancy.Name("tenant").Mark(callctx.WithEncodedValues(ctx, "tenant="+id))
}

func TestFeedRefusesAClientOfAllTenants(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	all := httpchain.WithLogger(ofTenant(t.Context(), "%2A"), slog.New(slog.NewTextHandler(&log, nil)))
	var feed events.Feed[int]
	followed := feed.Follow(all)
	feed.Send(ofTenant(t.Context(), "1"), 1)
	require.Empty(t, slices.Collect(followed))
	require.Contains(t, log.String(), "name a tenant")
	require.ErrorContains(t, feed.Serve(contextPipe{pipe{io.Discard, all}}, nil), "name a tenant")
}

// countingPipe counts how often its client has been woken.
type countingPipe struct {
	contextPipe

	wakeups *int
}

func (p countingPipe) Wait(news <-chan struct{}, d time.Duration) error {
	defer func() { *p.wakeups++ }()
	return p.contextPipe.Wait(news, d)
}

func TestTenantDisturbsOnlyItsOwnClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var feed events.Feed[int]
		busy := ofTenant(t.Context(), "1")
		var wakeups int
		served := make(chan error, 1)
		go func() {
			served <- feed.Serve(countingPipe{contextPipe{pipe{io.Discard, ofTenant(t.Context(), "2")}}, &wakeups}, nil)
		}()
		synctest.Wait()
		overrun := feed.Follow(busy)
		for i := range 6000 {
			feed.Send(busy, i)
		}
		require.Empty(t, slices.Collect(overrun))
		disconnected := feed.Follow(busy)
		feed.Disconnect(busy)
		require.Empty(t, slices.Collect(disconnected))
		synctest.Wait()
		require.Zero(t, wakeups)

		feed.Disconnect(t.Context())
		require.ErrorIs(t, <-served, events.ErrMissed)
	})
}
