package broker_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
	"holon/modules/broker"
	"holon/modules/broker/webhook"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
)

// loadBrokerSettings fills into from a broker's YAML group, such as `webhook: {url: …}`.
func loadBrokerSettings(t testing.TB, into any, group string) error {
	t.Helper()
	key, _, _ := strings.Cut(group, ":")
	_, err := loader.Load(loader.Sources{File: writeTempFile(t, group)}, nil, loader.Section{Key: key, Into: into})
	return err
}

func writeTempFile(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// openSender opens a sender for any kind of broker, and closes it when the test ends.
func openSender(t testing.TB, kind broker.Kind, group string) broker.Sender {
	t.Helper()
	settings := kind.Target()
	require.NoError(t, loadBrokerSettings(t, settings, group))
	sender, err := settings.Open(broker.Env{Name: "partner", Program: "shop", Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	return sender
}

// webhookSender opens a sender to url, with webhookSecret and the settings in more.
func webhookSender(t testing.TB, url, more string) broker.Sender {
	t.Helper()
	return openSender(t, webhook.Kind(), fmt.Sprintf("webhook: {url: %q, secret: %q, %s}", url, webhookSecret, more))
}

func startHTTPServer(t testing.TB, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// webhookEvents returns events with the ids e0, e1, … and the keys k0, k1, …
func webhookEvents(n int) []broker.Event {
	batch := make([]broker.Event, n)
	for i := range batch {
		batch[i] = broker.Event{Data: fmt.Appendf(nil, `{"n":%d}`, i), Attributes: map[string]string{
			"specversion": "1.0", "id": fmt.Sprint("e", i), "source": "shop/order", "type": "order.created", "subject": fmt.Sprint("k", i),
			"time": "2026-01-02T03:04:05.678Z", "datacontenttype": "application/json",
			"traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
		}}
	}
	return batch
}

// sendResults sends a batch, and returns the result of each event.
func sendResults(ctx context.Context, sender broker.Sender, batch []broker.Event) []error {
	err := sender.Send(ctx, batch)
	if partial, ok := errors.AsType[*model.PartialError](err); ok {
		return partial.Errs
	}
	errs := make([]error, len(batch))
	for i := range errs {
		errs[i] = err
	}
	return errs
}

// relayAction names what a node would do with an event whose Send returned err.
func relayAction(err error) string {
	refusal, ok := errors.AsType[*model.RefusedError](err)
	switch {
	case err == nil:
		return "delivered"
	case !ok:
		return "waits"
	case *refusal == *events.Refused(err).(*model.RefusedError): //nolint:errorlint // it is not wrapped
		return "refused"
	case model.VerdictOf(err) == model.VerdictPermanent:
		return "parked"
	case *refusal == *events.Throttled(err, 1).(*model.RefusedError), *refusal == *events.Throttled(err, 10).(*model.RefusedError): //nolint:errorlint // it is not wrapped
		return "slows down"
	}
	return "pauses"
}

type webhookRequest struct {
	header http.Header
	body   []byte
}

// webhookRecorder starts a server that responds with status 200, and sends each request to the returned channel.
func webhookRecorder(t testing.TB) (url string, requests <-chan webhookRequest) {
	got := make(chan webhookRequest, 16)
	return startHTTPServer(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- webhookRequest{r.Header, body}
	}), got
}

func TestWebhookIsReadByTheCloudEventsSDK(t *testing.T) {
	t.Parallel()
	url, requests := webhookRecorder(t)
	for mode, contentType := range map[string]string{"structured": broker.StructuredType, "binary": "application/json"} {
		sent := webhookEvents(1)
		require.NoError(t, webhookSender(t, url, "authorization: Bearer abc, mode: "+mode).Send(t.Context(), sent))
		got := <-requests
		require.True(t, webhookIsSigned(webhookSecret, got.header, got.body))
		for name, want := range map[string]string{
			"Content-Type": contentType, "Webhook-Id": "e0", "Authorization": "Bearer abc", "User-Agent": "shop",
			"Traceparent": sent[0].Attributes["traceparent"], "Ce-Datacontenttype": "", "Idempotency-Key": "",
		} {
			require.Equal(t, want, got.header.Get(name), name)
		}
		e, err := cehttp.NewEventFromHTTPRequest(&http.Request{Header: got.header, Body: io.NopCloser(bytes.NewReader(got.body))})
		require.NoError(t, err)
		require.NoError(t, e.Validate())
		require.Equal(t, []string{"e0", "shop/order", "order.created", "k0", "application/json", `{"n":0}`},
			[]string{e.ID(), e.Source(), e.Type(), e.Subject(), e.DataContentType(), string(e.Data())})
	}
}

func TestWebhookEncodesHeaders(t *testing.T) {
	t.Parallel()
	url, requests := webhookRecorder(t)
	sent := webhookEvents(1)
	sent[0].Attributes["subject"] = "Euro € 😀 \"100%\"\r\n+/"
	require.NoError(t, webhookSender(t, url, "mode: binary").Send(t.Context(), sent))
	require.Equal(t, "Euro%20%E2%82%AC%20%F0%9F%98%80%20%22100%25%22%0D%0A+/", (<-requests).header.Get("Ce-Subject"))
}

func TestWebhookIDChangesOnlyForAReplay(t *testing.T) {
	t.Parallel()
	url, requests := webhookRecorder(t)
	sender, sent := webhookSender(t, url, ""), webhookEvents(1)
	for _, c := range [][2]string{{"", "e0"}, {"", "e0"}, {"r1", "e0_r1"}, {"r1", "e0_r1"}} {
		sent[0].Attributes["replayid"] = c[0]
		require.NoError(t, sender.Send(t.Context(), sent))
		got := <-requests
		require.Equal(t, c[1], got.header.Get("Webhook-Id"))
		require.True(t, webhookIsSigned(webhookSecret, got.header, got.body))
		require.Contains(t, string(got.body), `"id":"e0"`)
	}
}

func TestWebhookSecretsRotateWhileItRuns(t *testing.T) {
	t.Parallel()
	url, requests := webhookRecorder(t)
	file := writeTempFile(t, webhookSecret)
	sender := openSender(t, webhook.Kind(), fmt.Sprintf("webhook: {url: %q, secret_file: %q}", url, file))
	for text, want := range map[string][2]bool{
		webhookSecret: {true, false},
		webhookOtherSecret + "\r\n" + webhookSecret: {true, true},
		webhookOtherSecret + ", " + webhookSecret:   {true, true},
		webhookOtherSecret + "\n":                   {false, true},
	} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		require.NoError(t, sender.Send(t.Context(), webhookEvents(1)))
		got := <-requests
		require.Equal(t, want, [2]bool{webhookIsSigned(webhookSecret, got.header, got.body), webhookIsSigned(webhookOtherSecret, got.header, got.body)})
	}
	require.NoError(t, os.Remove(file))
	err := sender.Send(t.Context(), webhookEvents(1))
	require.ErrorContains(t, err, "secret_file: there is no file")
	require.Equal(t, "waits", relayAction(err))
}

func TestWebhookURLChangesWhileItRuns(t *testing.T) {
	t.Parallel()
	file := writeTempFile(t, "http://127.0.0.1:1")
	sender := openSender(t, webhook.Kind(), fmt.Sprintf("webhook: {url_file: %q, secret: %q}", file, webhookSecret))
	url, requests := webhookRecorder(t)
	require.NoError(t, os.WriteFile(file, []byte(url+" \r\n"), 0o600))
	require.NoError(t, sender.Send(t.Context(), webhookEvents(1)))
	require.Len(t, requests, 1)
}

func TestWebhookStatuses(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	url := startHTTPServer(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		code, _ := strconv.Atoi(r.URL.Path[1:])
		w.Header().Set("Location", "/200")
		http.Error(w, "\nfirst\x1b line\r\nsecond line", code)
	})
	for _, c := range []struct {
		verdict  string
		requests int64
		codes    []int
	}{
		{"delivered", 3, []int{200, 202, 204}},
		{"waits", 1, []int{301, 302, 307, 308, 401, 402, 403, 404, 405, 407, 408, 414, 415, 421, 425, 426, 501, 502, 503, 504}},
		{"slows down", 1, []int{429}},
		{"waits", 3, []int{500}},
		{"pauses", 1, []int{410}},
		{"refused", 3, []int{400, 409, 418, 422}},
		{"parked", 3, []int{413}},
	} {
		for _, code := range c.codes {
			requests.Store(0)
			for _, err := range sendResults(t.Context(), webhookSender(t, fmt.Sprint(url, "/", code), "concurrency: 1"), webhookEvents(3)) {
				require.Equal(t, c.verdict, relayAction(err), code)
				if err != nil {
					require.Regexp(t, fmt.Sprintf(`^127\.0\.0\.1:\d+ responded %d %s.*: first line$`, code, http.StatusText(code)), err.Error())
				}
			}
			require.Equal(t, c.requests, requests.Load(), code)
		}
	}
}

func TestWebhookRetryAfter(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		code   int
		header string
		want   time.Duration
	}{
		{429, "120", 2 * time.Minute},
		{500, "7", 7 * time.Second},
		{503, "Mon, 02 Jan 2006 15:05:35 GMT", 90 * time.Second},
		{503, "Tue, 02 Jan 2007 15:05:35 GMT", time.Hour},
		{429, "99999999999999999999999", time.Hour},
		{410, "", time.Hour},
		{503, "Mon, 02 Jan 2006 15:00:00 GMT", 0},
		{503, "-5", 0},
		{503, "soon", 0},
	} {
		url := startHTTPServer(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Date", "Mon, 02 Jan 2006 15:04:05 GMT")
			w.Header().Set("Retry-After", c.header)
			w.WriteHeader(c.code)
		})
		for _, err := range sendResults(t.Context(), webhookSender(t, url, "concurrency: 1"), webhookEvents(2)) {
			if c.want == 0 {
				require.Equal(t, "waits", relayAction(err), c.header)
				continue
			}
			require.Equal(t, events.RetryAfter(err, c.want), err, c.header)
		}
	}
}

func TestWebhookReusesConnectionsAndLimitsConcurrency(t *testing.T) {
	t.Parallel()
	var connections, arrived, active atomic.Int64
	var tooMany atomic.Bool
	full := make(chan struct{})
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if active.Add(1) > 3 {
			tooMany.Store(true)
		}
		defer active.Add(-1)
		if arrived.Add(1) == 3 {
			close(full)
		}
		<-full
		fmt.Fprint(w, "thanks")
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	sender := webhookSender(t, server.URL, "concurrency: 3")
	require.NoError(t, runEightAtOnce(8, func(int) error { return sender.Send(t.Context(), webhookEvents(32)) }))
	require.False(t, tooMany.Load())
	require.EqualValues(t, 8*32, arrived.Load())
	require.Less(t, connections.Load(), int64(16))
}

func TestWebhookGivesUpOnAReceiverThatHangs(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	arrived := make(chan struct{}, 128)
	url := startHTTPServer(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		requests.Add(1)
		arrived <- struct{}{}
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { <-arrived; cancel() })
	for _, err := range sendResults(ctx, webhookSender(t, url, "concurrency: 2, timeout: 10m"), webhookEvents(64)) {
		require.Equal(t, "waits", relayAction(err))
	}
	wg.Wait()
	for _, err := range sendResults(t.Context(), webhookSender(t, url, "concurrency: 2, timeout: 50ms"), webhookEvents(64)) {
		require.Equal(t, "waits", relayAction(err))
		require.ErrorContains(t, err, "has not responded in time (timeout is 50ms)")
	}
	require.LessOrEqual(t, requests.Load(), int64(4))
}

func TestWebhookTruncatesLongResponse(t *testing.T) {
	t.Parallel()
	url := startHTTPServer(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		for err := error(nil); err == nil; {
			_, err = w.Write(bytes.Repeat([]byte("€"), 1024))
		}
	})
	err := sendResults(t.Context(), webhookSender(t, url, "timeout: 10m"), webhookEvents(1))[0]
	require.Regexp(t, `400 Bad Request: €{66}$`, err.Error())
}

func TestWebhookShowsNoSecretOfItsURL(t *testing.T) {
	t.Parallel()
	const private = "/hooks/hunter2-path?token=hunter2%2Fquery"
	url := startHTTPServer(t, func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, fmt.Sprint("Cannot POST ", r.RequestURI, " ", r.URL.Query(), " as ", r.Header.Get("Authorization")), http.StatusNotFound)
	})
	closed := fmt.Sprint("http://127.0.0.1:", freePort(t))
	for base, want := range map[string]string{url: "Cannot POST /hooks/", closed: "connection refused"} {
		err := webhookSender(t, base+private, "authorization: Bearer hunter2-token").Send(t.Context(), webhookEvents(1))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
		settings := webhook.Kind().Target()
		require.NoError(t, loadBrokerSettings(t, settings, fmt.Sprintf("webhook: {url: %q}", base+private)))
		require.Equal(t, base, settings.String())
	}
}

func TestWebhookOverTLS(t *testing.T) {
	t.Parallel()
	files := newCertificates(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.TLS, server.EnableHTTP2, server.Config.ErrorLog = files.serverConfig(t), true, log.New(io.Discard, "", 0)
	server.TLS.ClientAuth = tls.RequireAndVerifyClientCert
	server.StartTLS()
	defer server.Close()
	send := func(settings string) error {
		return sendResults(t.Context(), webhookSender(t, server.URL, settings), webhookEvents(1))[0]
	}
	require.ErrorContains(t, send("insecure: true"), "unknown authority")
	require.Equal(t, "waits", relayAction(send(fmt.Sprintf("tls: {ca_file: %q}", files.ca))))
	require.NoError(t, send(fmt.Sprintf("tls: {ca_file: %q, cert_file: %q, key_file: %q}", files.ca, files.clientCert, files.clientKey)))
}

func TestWebhookRecoversAfterServerRestart(t *testing.T) {
	t.Parallel()
	server := startWebhooks(t)
	to := server.target(t)
	sender, batch := openSender(t, webhook.Kind(), to.settings), webhookEvents(20)
	require.NoError(t, to.sendBare(t.Context(), batch[:5]))
	require.NoError(t, sender.Send(t.Context(), batch[5:10]))
	server.kill(t)
	for _, err := range sendResults(t.Context(), sender, batch[10:]) {
		require.Equal(t, "waits", relayAction(err))
	}
	server.restart(t)
	accept := to.refuse(t, "k10")
	require.Equal(t, "refused", relayAction(sendResults(t.Context(), sender, batch[10:])[0]))
	accept()
	require.NoError(t, sender.Send(t.Context(), batch[10:11]))
	require.ElementsMatch(t, batch, to.received(t))
}

// TestWebhookRefusesBadSettings sends nothing, because Open does not use the network.
func TestWebhookRefusesBadSettings(t *testing.T) {
	t.Parallel()
	const url = `url: "http://127.0.0.1:1/hunter2", `
	secret := fmt.Sprintf("secret: %q, ", webhookSecret)
	for settings, want := range map[string]string{
		secret:                        "neither url nor url_file is set",
		url + secret + "url_file: /x": "url and url_file are both set",
		secret + `url_file: "https://partner.invalid/hunter2"`:                     "takes the path of a file",
		secret + "url_file: " + writeTempFile(t, "http://partner.invalid/hunter2"): "url_file: the content would send credentials and events to partner.invalid without TLS",
		url: "neither secret nor secret_file is set",
		secret + `url: "partner.invalid/hunter2"`:                                  "must be a URL that begins with https://",
		secret + `url: "https://partner.invalid/hunter2%zz"`:                       "must be a URL that begins with https://",
		secret + `url: "https://me:hunter2@partner.invalid"`:                       "must not have a user or a password",
		secret + `url: "http://partner.invalid/hunter2"`:                           "without TLS: use https://, or set insecure: true",
		url + "secret: hunter2hunter2hunter2hunter2hunter2h":                       "is not whsec_ followed by base64",
		url + "secret: whsec_hunter2h":                                             "of 6 bytes, and the minimum is 24",
		url + `secret: ","`:                                                        "has no secret",
		url + "secret_file: " + writeTempFile(t, webhookSecret+"\nwhsec_hunter2!"): "has a secret (number 2) that is not whsec_",
		url + secret + "secret_file: /x":                                           "both set",
		url + secret + `authorization: "Bearer hunter2\nHost: x"`:                  "it must be one line",
		url + secret + "mode: binery":                                              `did you mean "binary"`,
		url + secret + "tls: {server_name: a}":                                     "the tls settings have no effect",
		url + secret + "concurrency: 0":                                            "must be between 1 and 512",
		url + secret + "timeout: 0s":                                               "must be between 10ms and 10m",
	} {
		target := webhook.Kind().Target()
		err := loadBrokerSettings(t, target, "webhook: {"+settings+"}")
		if err == nil {
			_, err = target.Open(broker.Env{})
		}
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}
