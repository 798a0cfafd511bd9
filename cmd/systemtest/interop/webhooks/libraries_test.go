package webhooks

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-github/v93/github"
	"github.com/slack-go/slack"
	"github.com/stretchr/testify/require"
	stripewebhook "github.com/stripe/stripe-go/v85/webhook"
	twilio "github.com/twilio/twilio-go/client"
	"go.uber.org/goleak"

	"holon/configs/runtime/loader"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/webhook"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type note struct {
	Text string `json:"text"`
}

var wasReceived = contract.Topic[note]{Name: "inbox.received", Schema: 1, Key: func(note) string { return "all" }}

// inbox is a gateway behind a trusted proxy, and a module on another node that receives the webhook /hooks/in.
type inbox struct {
	node  *modulestest.Node
	texts chan string
}

// startInbox starts an inbox that handles the messages of the given types.
func startInbox(t *testing.T, hook broker.Hook, types ...string) *inbox {
	t.Helper()
	testenv.LongProof(t)
	box := &inbox{texts: make(chan string, 100)}
	topics := []contract.AnyTopic{wasReceived}
	m := modules.New(contract.Contract{Module: "inbox", Major: 1, Topics: topics},
		modules.Database(nil), modules.Inbound(topics...),
		modules.On(wasReceived, func(_ context.Context, n note) error {
			box.texts <- n.Text
			return nil
		}))
	in := broker.Inlet{Name: "in", Module: "inbox", Kind: "test", Hook: hook, Types: map[string]string{}}
	for _, name := range types {
		in.Types[name] = wasReceived.Name
	}
	box.node = modulestest.Start(t, modulestest.Wire, []modules.Module{gatewayfx.Module(), m}, modulestest.Inlets(in),
		modulestest.Settings("gateway", func(s *gatewayfx.Settings) { s.TrustedProxies = []string{"192.0.2.0/24"} })) // httptest's peer
	return box
}

func (box *inbox) serve(r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	box.node.API.ServeHTTP(w, r)
	return w
}

// requireHandled checks the texts of all messages that the module has handled.
func (box *inbox) requireHandled(t *testing.T, want ...string) {
	t.Helper()
	box.node.AwaitEvents(t)
	var got []string
	for len(box.texts) > 0 {
		got = append(got, <-box.texts)
	}
	require.Equal(t, want, got)
}

// post returns a request to the inbox. header has names and values in turn.
func post(t *testing.T, query, body string, header ...string) *http.Request {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/hooks/in"+query, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	return r
}

func builtInHook(t *testing.T, sender, secret string) broker.Hook {
	t.Helper()
	file, hook := filepath.Join(t.TempDir(), "holon.yaml"), webhook.Kind().Hook()
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "webhook: {sender: %s, secret: %q}", sender, secret), 0o600))
	_, err := loader.Load(loader.Sources{File: file}, nil, loader.Section{Key: "webhook", Into: hook})
	require.NoError(t, err)
	return hook
}

func digest(algorithm func() hash.Hash, secret, text string) []byte {
	mac := hmac.New(algorithm, []byte(secret))
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

func TestStripe(t *testing.T) {
	const (
		secret   = "whsec_0123456789abcdefghijABCDEFGHIJ01"
		snapshot = `{"id":"evt_1","object":"event","type":"invoice.paid","text":"snapshot"}`
		thin     = `{"id":"evt_2","object":"v2.core.event","type":"v1.billing.meter.no_meter_found","text":"thin"}`
	)
	box := startInbox(t, builtInHook(t, "stripe", secret), "invoice.paid", "v1.billing.meter.no_meter_found")
	sign := func(body, secret, scheme string, age time.Duration) string {
		return stripewebhook.GenerateTestSignedPayload(&stripewebhook.UnsignedPayload{
			Payload: []byte(body), Secret: secret, Scheme: scheme, Timestamp: time.Now().Add(-age),
		}).Header
	}
	now := time.Now()
	rolled := fmt.Sprintf("t=%d,v1=%x,v1=%x", now.Unix(),
		stripewebhook.ComputeSignature(now, []byte(thin), "whsec_other"), stripewebhook.ComputeSignature(now, []byte(thin), secret))
	for _, c := range []struct {
		name, body, signature string
		want                  int
	}{
		{"a changed body", snapshot + " ", sign(snapshot, secret, "v1", 0), http.StatusUnauthorized},
		{"another secret", snapshot, sign(snapshot, "whsec_other", "v1", 0), http.StatusUnauthorized},
		{"the test scheme", snapshot, sign(snapshot, secret, "v0", 0), http.StatusUnauthorized},
		{"too old", snapshot, sign(snapshot, secret, "v1", 6*time.Minute), http.StatusUnauthorized},
		{"the first attempt", snapshot, sign(snapshot, secret, "v1", 4*time.Minute), http.StatusAccepted},
		{"a retry", snapshot, sign(snapshot, secret, "v1", 0), http.StatusAccepted},
		{"a thin event with two signatures", thin, rolled, http.StatusAccepted},
	} {
		require.Equal(t, c.want == http.StatusAccepted, stripewebhook.ValidatePayload([]byte(c.body), c.signature, secret) == nil, c.name)
		require.Equal(t, c.want, box.serve(post(t, "", c.body, "Stripe-Signature", c.signature)).Code, c.name)
	}
	box.requireHandled(t, "snapshot", "thin")
}

func TestGitHub(t *testing.T) {
	const secret, formType = "a secret, with spaces", "application/x-www-form-urlencoded"
	box := startInbox(t, builtInHook(t, "github", secret), "push", "ping")
	for _, c := range []struct{ id, event, contentType, body string }{
		{"1", "ping", "application/json", `{"text":"ping"}`},
		{"2", "push", "application/json", `{"text":"JSON"}`},
		{"2", "push", "application/json", `{"text":"JSON"}`}, // a redelivery
		{"3", "push", formType, url.Values{"payload": {`{"text":"a+b & ü"}`}}.Encode()},
	} {
		for body, want := range map[string]int{c.body: http.StatusAccepted, c.body + " ": http.StatusUnauthorized} {
			newRequest := func() *http.Request {
				return post(t, "", body, "Content-Type", c.contentType, github.DeliveryIDHeader, c.id, github.EventTypeHeader, c.event,
					github.SHA256SignatureHeader, fmt.Sprintf("sha256=%x", digest(sha256.New, secret, c.body)))
			}
			_, err := github.ValidatePayload(newRequest(), []byte(secret))
			require.Equal(t, want == http.StatusAccepted, err == nil, body)
			require.Equal(t, want, box.serve(newRequest()).Code, body)
		}
	}
	box.requireHandled(t, "JSON", "a+b & ü")
}

// ownHook is a program's own Hook, which has a library check the signature.
type ownHook struct {
	verify  broker.Verifier
	respond func(body []byte) (contentType string, response []byte)
}

func (ownHook) String() string                                        { return "the library's signature" }
func (h ownHook) Open(broker.Env) (broker.Verifier, error)            { return h.verify, nil }
func (h ownHook) Respond(_ http.Header, body []byte) (string, []byte) { return h.respond(body) }

func TestSlack(t *testing.T) {
	const secret = "0123456789abcdef0123456789abcdef"
	parse := func(body []byte) (r struct{ Type, Challenge string }) {
		_ = json.Unmarshal(body, &r)
		return r
	}
	box := startInbox(t, ownHook{
		verify: func(header http.Header, body []byte) (broker.Message, error) {
			verifier, err := slack.NewSecretsVerifier(header, secret)
			if err == nil {
				_, _ = verifier.Write(body)
				err = verifier.Ensure()
			}
			if err == nil && parse(body).Type == "url_verification" {
				err = broker.ErrIgnore
			}
			return broker.Message{ID: "Ev1", Attributes: map[string]string{"type": parse(body).Type}, Body: body}, err
		},
		respond: func(body []byte) (string, []byte) { return "", []byte(parse(body).Challenge) },
	}, "event_callback", "url_verification")
	for body, want := range map[string]string{`{"type":"url_verification","challenge":"c1"}`: "c1", `{"type":"event_callback","text":"hello"}`: ""} {
		now := fmt.Sprint(time.Now().Unix())
		header := []string{"X-Slack-Request-Timestamp", now, "X-Slack-Signature", fmt.Sprintf("v0=%x", digest(sha256.New, secret, "v0:"+now+":"+body))}
		w := box.serve(post(t, "", body, header...))
		require.Equal(t, []any{http.StatusOK, want}, []any{w.Code, w.Body.String()})
		require.Equal(t, http.StatusUnauthorized, box.serve(post(t, "", body+" ", header...)).Code)
	}
	box.requireHandled(t, "hello")
}

func TestTwilio(t *testing.T) {
	const token, query, form = "0123456789abcdef0123456789abcdef", "?z=1&a=%7e", "MessageSid=SM1&Body=hello+you"
	validator := twilio.NewRequestValidator(token)
	box := startInbox(t, ownHook{
		verify: func(header http.Header, body []byte) (broker.Message, error) {
			if !validator.ValidateBody(header.Get(broker.URLHeader), body, header.Get("X-Twilio-Signature")) {
				return broker.Message{}, errors.New("the signature is wrong")
			}
			fields, _ := url.ParseQuery(string(body)) // ValidateBody has parsed it too
			payload, err := json.Marshal(note{fields.Get("Body")})
			return broker.Message{ID: fields.Get("MessageSid"), Attributes: map[string]string{"type": "sms"}, Body: payload}, err
		},
		respond: func([]byte) (string, []byte) { return "text/xml", []byte("<Response/>") },
	}, "sms")
	signature := digest(sha1.New, token, "https://shop.example/api/hooks/in"+query+"Bodyhello youMessageSidSM1")
	send := func(query, form, host string) *httptest.ResponseRecorder {
		return box.serve(post(t, query, form, "Content-Type", "application/x-www-form-urlencoded",
			"X-Twilio-Signature", base64.StdEncoding.EncodeToString(signature),
			"X-Forwarded-Proto", "https", "X-Forwarded-Host", host, "X-Forwarded-Prefix", "/api"))
	}
	w := send(query, form, "shop.example")
	require.Equal(t, []any{http.StatusOK, "text/xml", "<Response/>"}, []any{w.Code, w.Header().Get("Content-Type"), w.Body.String()})
	require.Equal(t, http.StatusUnauthorized, send(query+"&b", form, "shop.example").Code)
	require.Equal(t, http.StatusUnauthorized, send(query, form+"!", "shop.example").Code)
	require.Equal(t, http.StatusUnauthorized, send(query, form, "other.example").Code)
	box.requireHandled(t, "hello you")
}
