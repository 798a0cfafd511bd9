package broker_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/modules/broker/webhook"
	"holon/transport/status"
)

func webhookVerifier(t testing.TB, settings string) broker.Verifier {
	t.Helper()
	hook := webhook.Kind().Hook()
	require.NoError(t, loadBrokerSettings(t, hook, "webhook: {"+settings+"}"))
	verify, err := hook.Open(broker.Env{Name: "payments"})
	require.NoError(t, err)
	return verify
}

func TestWebhookInletChecksSignatures(t *testing.T) {
	t.Parallel()
	verify := webhookVerifier(t, fmt.Sprintf("secret: %q", webhookOtherSecret+","+webhookSecret))
	body, now := []byte(`{"type":"invoice.paid","data":{}}`), time.Now()
	with := func(name, value string) http.Header {
		header := signedWebhookHeaders(webhookSecret, "m1", now, body)
		header.Set(name, strings.ReplaceAll(value, "SAME", header.Get(name)))
		return header
	}
	svix := http.Header{}
	for name, values := range signedWebhookHeaders(webhookSecret, "m1", now, body) {
		svix[strings.Replace(name, "Webhook", "Svix", 1)] = values
	}
	for name, header := range map[string]http.Header{
		"the first secret":   signedWebhookHeaders(webhookOtherSecret, "m1", now, body),
		"four minutes old":   signedWebhookHeaders(webhookSecret, "m1", now.Add(-4*time.Minute), body),
		"several signatures": with("Webhook-Signature", "v1a,abcd v1,abcd SAME"),
		"svix":               svix,
	} {
		m, err := verify(header, body)
		require.NoError(t, err, name)
		require.Equal(t, broker.Message{ID: "m1", Attributes: map[string]string{"type": "invoice.paid"}, Body: body}, m, name)
	}
	for _, c := range []struct {
		header http.Header
		want   string
	}{
		{http.Header{}, "the request is not signed"},
		{with("Webhook-Signature", ""), "the request is not signed"},
		{with("Webhook-Signature", "v1,"), "no signature in webhook-signature matches"},
		{with("Webhook-Id", "m2"), "no signature in webhook-signature matches"},
		{with("Webhook-Timestamp", fmt.Sprint(now.Unix()+1)), "no signature in webhook-signature matches"},
		{signedWebhookHeaders(webhookSecret, "m1", now, []byte("{}")), "no signature in webhook-signature matches"},
		{signedWebhookHeaders("whsec_YWJj", "m1", now, body), "no signature in webhook-signature matches"},
		{with("Webhook-Timestamp", "today"), "is not a number"},
		{signedWebhookHeaders(webhookSecret, "m1", now.Add(-6*time.Minute), body), "more than 5 minutes"},
		{signedWebhookHeaders(webhookSecret, "m1", now.Add(10*time.Minute), body), "more than 5 minutes"},
	} {
		_, err := verify(c.header, body)
		require.ErrorContains(t, err, c.want, c.header)
	}
}

func TestWebhookInletTakesTypeAndKeyFromWhatIsSigned(t *testing.T) {
	t.Parallel()
	verify := webhookVerifier(t, "secret: "+webhookSecret)
	copied := func(body []byte, headers ...string) (broker.Message, error) {
		header := signedWebhookHeaders(webhookSecret, "m1", time.Now(), body)
		for i := 0; i < len(headers); i += 2 {
			header.Set(headers[i], headers[i+1])
		}
		return verify(header, body)
	}
	pending := []byte(`{"type":"pending"}`)
	_, err := copied(pending, "Content-Type", "application/json", "ce-type", "paid")
	require.ErrorContains(t, err, "send the CloudEvent in structured mode, or have the receiver set trust_headers")
	for _, contentType := range []string{"application/json", broker.StructuredType} {
		m, err := copied(pending, "Content-Type", contentType, "ce-subject", "eve", "ce-partitionkey", "eve", "traceparent", "00-1")
		require.NoError(t, err)
		require.Equal(t, map[string]string{"type": "pending", "traceparent": "00-1"}, m.Attributes)
	}
	m, err := copied(pending, "Content-Type", broker.StructuredType, "ce-type", "paid")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"type": "pending"}, m.Attributes)
}

func TestWebhookInletIdentifiesAMessageByWhatIsSigned(t *testing.T) {
	t.Parallel()
	verify := webhookVerifier(t, "trust_headers: true, secret: "+webhookSecret)
	plain, structured := []byte(`{"type":"visa"}`), webhookEvents(1)[0].Structured()
	for body, want := range map[string][2]string{string(plain): {"m1", ""}, string(structured): {"e0", "shop/order"}} {
		header := signedWebhookHeaders(webhookSecret, "m1", time.Now(), []byte(body))
		for name, value := range map[string]string{
			"ce-specversion": "1.0", "ce-id": "other", "ce-source": "other", "ce-type": "order.created", "ce-share": "100%", "traceparent": "00-1",
		} {
			header.Set(name, value)
		}
		m, err := verify(header, []byte(body))
		require.NoError(t, err)
		attributes := map[string]string{"type": "order.created", "share": "100%", "traceparent": "00-1"}
		if body == string(plain) {
			attributes["source"] = "other" // for the handler only: the event's source stays empty
		}
		require.Equal(t, attributes, m.Attributes)
		e, err := m.Event()
		require.NoError(t, err)
		require.Equal(t, want, [2]string{e.ID(), e.Attributes["source"]})
	}
}

func TestWebhookInletRereadsSecretFile(t *testing.T) {
	t.Parallel()
	file := writeTempFile(t, webhookOtherSecret)
	verify := webhookVerifier(t, "secret_file: "+file)
	try := func() error {
		_, err := verify(signedWebhookHeaders(webhookSecret, "m1", time.Now(), nil), nil)
		return err
	}
	require.ErrorContains(t, try(), "no signature")
	require.NoError(t, os.Remove(file))
	require.ErrorContains(t, try(), file)
	require.Equal(t, status.Unavailable, status.CodeOf(try()))
	require.NoError(t, os.WriteFile(file, []byte(webhookSecret), 0o600))
	require.NoError(t, try())

	_, err := webhook.Kind().Hook().Open(broker.Env{})
	require.ErrorContains(t, err, "neither secret nor secret_file is set")
}

func TestWebhookKeySurvivesRoundTrip(t *testing.T) {
	t.Parallel()
	url, requests := webhookRecorder(t)
	verify := webhookVerifier(t, "trust_headers: true, secret: "+webhookSecret)
	const key = " \"ü\" %41 +\r\n\x00"
	sent := webhookEvents(1)
	sent[0].Attributes["subject"] = key
	for _, mode := range []string{"mode: binary", "mode: structured"} {
		require.NoError(t, webhookSender(t, url, mode).Send(t.Context(), sent))
		got := <-requests
		m, err := verify(got.header, got.body)
		require.NoError(t, err)
		e, err := m.Event()
		require.NoError(t, err)
		require.Equal(t, []string{"e0", "order.created", key, `{"n":0}`}, []string{e.ID(), e.Type(), e.Key(), string(e.Data)})
	}
}
