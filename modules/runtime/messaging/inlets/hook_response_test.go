package inlets

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
)

// urlEchoHook responds with the URL of the request.
type urlEchoHook struct{ openHook }

func (urlEchoHook) Respond(header http.Header, _ []byte) (string, []byte) {
	return "text/uri-list", fmt.Appendf(nil, "%q", header.Values(broker.URLHeader))
}

func TestResponseWaitsUntilTheMessageIsStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		run, store := newRecordedRun(t)
		h := run.hooks[0]
		h.Hook = urlEchoHook{}
		request := webhookRequest{Header: []headerField{{"Id", []byte("1")}}, Body: []byte(`{"Name":"ada"}`), URL: []byte("https://a/b")}
		for storeErr, want := range map[error]webhookReply{nil: {"text/uri-list", []byte(`["https://a/b"]`)}, errors.New("a bad sector"): {}} {
			replies := make(chan webhookReply, 1)
			go func() {
				reply, _ := h.handle(t.Context(), request)
				replies <- reply
			}()
			synctest.Wait()
			require.Empty(t, replies)
			store.release <- storeErr
			require.Equal(t, want, <-replies)
		}
	})
}

func TestIgnoredRequestIsNotStored(t *testing.T) {
	t.Parallel()
	run, store := newRecordedRun(t)
	h := run.hooks[0]
	h.Hook = urlEchoHook{}
	h.verify = func(http.Header, []byte) (broker.Message, error) { return broker.Message{}, broker.ErrIgnore }
	// The URL never comes from a header that the sender has set.
	reply, err := h.handle(t.Context(), webhookRequest{Header: []headerField{{broker.URLHeader, []byte("https://forged")}}})
	require.NoError(t, err)
	require.Equal(t, `[""]`, string(reply.Body))
	require.Empty(t, store.writes)
	require.Equal(t, [2]int64{1, 0}, [2]int64{h.ignored.Load(), h.unverified.Load()})
}
