package broker_test

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/broker"
)

// restartableHTTP is an HTTP server that can be killed and restarted on the same port. The handler and its state survive the kill.
type restartableHTTP struct {
	addr    string
	handler http.Handler
	stop    func()
}

func startRestartableHTTP(t testing.TB, handler http.Handler) *restartableHTTP {
	t.Helper()
	s := &restartableHTTP{addr: nodetest.ReserveAddr(t), handler: handler}
	s.restart(t)
	t.Cleanup(func() { s.stop() })
	return s
}

// kill closes all connections, including those whose request was handled but has no response yet.
func (s *restartableHTTP) kill(testing.TB) { s.stop() }

func (s *restartableHTTP) restart(t testing.TB) {
	t.Helper()
	l, err := net.Listen("tcp", s.addr)
	require.NoError(t, err)
	var running sync.WaitGroup
	server := &http.Server{Handler: s.handler, ConnState: func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			running.Add(1)
		case http.StateClosed:
			running.Done()
		default:
		}
	}}
	running.Go(func() { _ = server.Serve(l) })
	s.stop = func() {
		_ = server.Close()
		running.Wait()
	}
}

// recordedEvents has the events that a webhook path or an event bus has accepted, and the keys that it refuses.
type recordedEvents struct {
	mu      sync.Mutex
	events  []broker.Event
	refused map[string]bool
}

// recordUnlessRefused records an event and returns true, unless its key is refused.
func (r *recordedEvents) recordUnlessRefused(e broker.Event) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refused[e.Key()] {
		return false
	}
	r.events = append(r.events, e)
	return true
}

func (r *recordedEvents) received(testing.TB) []broker.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events)
}

func (r *recordedEvents) refuse(_ testing.TB, key string) (accept func()) {
	set := func(refused bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.refused == nil {
			r.refused = map[string]bool{}
		}
		r.refused[key] = refused
	}
	set(true)
	return func() { set(false) }
}

// runEightAtOnce calls do for 0 to n-1, in eight goroutines. That is the default concurrency of an outlet.
func runEightAtOnce(n int, do func(i int) error) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, 8)
	for w := range errs {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && errs[w] == nil; i = int(next.Add(1)) - 1 {
				errs[w] = do(i)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

var (
	webhookSecret      = "whsec_" + base64.StdEncoding.EncodeToString([]byte("the secret of the webhook tests!"))
	webhookOtherSecret = "whsec_" + base64.StdEncoding.EncodeToString([]byte("another one, of 24 bytes"))
)

// webhookSignature computes a signature by the Standard Webhooks specification, independently of the library that holon uses.
func webhookSignature(secret, id, timestamp string, body []byte) string {
	key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// signedWebhookHeaders returns the headers that sign a body.
func signedWebhookHeaders(secret, id string, at time.Time, body []byte) http.Header {
	timestamp := strconv.FormatInt(at.Unix(), 10)
	return http.Header{"Webhook-Id": {id}, "Webhook-Timestamp": {timestamp}, "Webhook-Signature": {webhookSignature(secret, id, timestamp, body)}}
}

func webhookIsSigned(secret string, header http.Header, body []byte) bool {
	seconds, _ := strconv.ParseInt(header.Get("Webhook-Timestamp"), 10, 64)
	want := webhookSignature(secret, header.Get("Webhook-Id"), header.Get("Webhook-Timestamp"), body)
	return time.Since(time.Unix(seconds, 0)).Abs() < 5*time.Minute && slices.Contains(strings.Split(header.Get("Webhook-Signature"), " "), want)
}

// webhookServer receives structured events that are signed with webhookSecret.
type webhookServer struct {
	*restartableHTTP
	mux   *http.ServeMux
	paths atomic.Int64
}

func startWebhooks(t testing.TB) brokerServer {
	t.Helper()
	mux := http.NewServeMux()
	return &webhookServer{restartableHTTP: startRestartableHTTP(t, mux), mux: mux}
}

func (s *webhookServer) target(testing.TB) outletTarget {
	path, record := fmt.Sprint("/hooks/", s.paths.Add(1)), &recordedEvents{}
	s.mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || !webhookIsSigned(webhookSecret, r.Header, body) {
			http.Error(w, "the signature does not match", http.StatusUnauthorized)
			return
		}
		switch e, err := (broker.Message{ContentType: r.Header.Get("Content-Type"), Body: body}).Event(); {
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadRequest)
		case !record.recordUnlessRefused(e):
			http.Error(w, "the test refuses this key", http.StatusUnprocessableEntity)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	})
	url := "http://" + s.addr + path
	return outletTarget{
		settings: fmt.Sprintf("webhook: {url: %q, secret: %q}", url, webhookSecret),
		received: record.received,
		refuse:   record.refuse,
		sendBare: func(ctx context.Context, all []broker.Event) error { return webhookSendBare(ctx, url, all) },
	}
}

func webhookSendBare(ctx context.Context, url string, all []broker.Event) error {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	defer client.CloseIdleConnections()
	return runEightAtOnce(len(all), func(i int) error {
		body := all[i].Structured()
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
		if err != nil {
			return err
		}
		request.Header = signedWebhookHeaders(webhookSecret, all[i].ID(), time.Now(), body)
		request.Header.Set("Content-Type", broker.StructuredType)
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusNoContent {
			return errors.New(response.Status)
		}
		return nil
	})
}
