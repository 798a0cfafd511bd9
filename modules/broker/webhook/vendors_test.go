package webhook

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/transport/status"
)

const (
	// vendorSecret has a form that each of the three senders may hand out.
	vendorSecret = "whsec_0123456789abcdefghijABCDEFGHIJ01"
	vendorBody   = `{"id":"evt_1","object":"event","type":"invoice.paid","note":"a+b & 100% ü"}`
)

func stripeHeader(secret, body string) http.Header {
	now := fmt.Sprint(time.Now().Unix())
	return http.Header{"Stripe-Signature": {fmt.Sprintf("t=%s,v1=%x", now, digest(secret, now+"."+body))}}
}

func gitHubHeader(secret, body string) http.Header {
	return http.Header{
		"X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", digest(secret, body))},
		"X-Github-Delivery":   {"d-1"}, "X-Github-Event": {"pull_request"}, "X-Github-Hook-Id": {"7"},
		"X-Github-Hook-Installation-Target-Type": {"repository"}, "X-Github-Hook-Installation-Target-Id": {"8"},
	}
}

func shopifyHeader(secret, body string) http.Header {
	return http.Header{
		"X-Shopify-Hmac-Sha256": {base64.StdEncoding.EncodeToString(digest(secret, body))},
		"X-Shopify-Webhook-Id":  {"w-1"}, "X-Shopify-Event-Id": {"e-1"}, "X-Shopify-Topic": {"orders/create"}, "X-Shopify-Test": {"true"},
		"X-Shopify-Shop-Domain": {"ada.myshopify.com"}, "X-Shopify-Api-Version": {"2026-10"}, "X-Shopify-Triggered-At": {"2026-10-01T12:00:00.5Z"},
	}
}

var headerBySender = map[string]func(secret, body string) http.Header{"stripe": stripeHeader, "github": gitHubHeader, "shopify": shopifyHeader}

func vendorVerifier(t testing.TB, sender, secret string) broker.Verifier {
	t.Helper()
	verify, err := openInlet(t, map[string]any{"sender": sender, "secret": secret})
	require.NoError(t, err)
	return verify
}

func TestVendorsRequestBecomesAnEvent(t *testing.T) {
	t.Parallel()
	for sender, want := range map[string]map[string]string{
		"stripe": {"id": "evt_1", "type": "invoice.paid"},
		"github": {"id": "d-1", "type": "pull_request", "hookid": "7", "targettype": "repository", "targetid": "8"},
		"shopify": {
			"id": "w-1", "type": "orders/create", "eventid": "e-1", "test": "true",
			"shopdomain": "ada.myshopify.com", "apiversion": "2026-10", "time": "2026-10-01T12:00:00.5Z",
		},
	} {
		want["specversion"], want["source"] = "1.0", sender
		// The second body looks like a CloudEvent, and must not be unwrapped.
		for _, body := range []string{vendorBody, `{"specversion":"1.0","source":"other","data":1,` + vendorBody[1:]} {
			header := headerBySender[sender](vendorSecret, body)
			header.Set("Content-Type", broker.StructuredType)
			header.Set("Ce-Subject", "unsigned")
			m, err := vendorVerifier(t, sender, vendorSecret)(header, []byte(body))
			require.NoError(t, err, sender)
			require.Equal(t, want["id"], m.ID)
			require.Equal(t, want, m.Attributes)
			e, err := m.Event()
			require.NoError(t, err, sender)
			require.Equal(t, []string{want["id"], want["type"], body}, []string{e.ID(), e.Type(), string(e.Data)})
		}
	}
}

func TestVendorsRequestMustBeSigned(t *testing.T) {
	t.Parallel()
	standard, err := openInlet(t, map[string]any{"secret": vendorSecret})
	require.NoError(t, err)
	for sender, sign := range headerBySender {
		verify := vendorVerifier(t, sender, vendorSecret)
		for _, header := range []http.Header{sign(vendorSecret+"x", vendorBody), sign("", vendorBody), sign(vendorSecret, vendorBody+" ")} {
			_, err = verify(header, []byte(vendorBody))
			require.ErrorContains(t, err, "no signature in", sender)
		}
		_, err = verify(standardHeader(vendorSecret), []byte("{}"))
		require.ErrorContains(t, err, "the request is not signed", sender)
		_, err = standard(sign(vendorSecret, vendorBody), []byte(vendorBody))
		require.ErrorContains(t, err, "the inlet's setting sender", sender)
	}
}

func TestVendorsRequestNeedsIDAndType(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ sender, body, omitted string }{
		{"stripe", `{"type":"invoice.paid"}`, ""}, {"stripe", `{"id":"evt_1"}`, ""}, {"stripe", `not JSON`, ""},
		{"github", "{}", "X-GitHub-Delivery"}, {"github", "{}", "X-GitHub-Event"},
		{"shopify", "{}", "X-Shopify-Webhook-Id"}, {"shopify", "{}", "X-Shopify-Topic"},
	} {
		header := headerBySender[c.sender](vendorSecret, c.body)
		header.Del(c.omitted)
		_, err := vendorVerifier(t, c.sender, vendorSecret)(header, []byte(c.body))
		require.ErrorContains(t, err, "lacks its id or its type", c)
		require.ErrorContains(t, err, c.omitted)
	}
}

func TestVendorsSecretIsRotatedInItsFile(t *testing.T) {
	t.Parallel()
	const newSecret = vendorSecret + "new"
	for sender, sign := range headerBySender {
		file := writeFile(t, vendorSecret+"\r\n \r\n"+newSecret+"\n")
		verify, err := openInlet(t, map[string]any{"sender": sender, "secret_file": file})
		require.NoError(t, err)
		try := func(secret string) error {
			_, err := verify(sign(secret, vendorBody), []byte(vendorBody))
			return err
		}
		require.NoError(t, try(vendorSecret), sender)
		require.NoError(t, try(newSecret), sender)
		require.Error(t, try(" "), sender)
		require.NoError(t, os.WriteFile(file, []byte(newSecret), 0o600))
		require.Error(t, try(vendorSecret), sender)
		require.NoError(t, try(newSecret), sender)
		require.NoError(t, os.Remove(file))
		require.Equal(t, status.Unavailable, status.CodeOf(try(newSecret)), sender)
	}
}

func TestSettingSender(t *testing.T) {
	t.Parallel()
	_, err := openInlet(t, map[string]any{"sender": "slack", "secret": vendorSecret})
	require.ErrorContains(t, err, "must be one of github, shopify, standard, stripe")
	_, err = openInlet(t, map[string]any{"sender": "github", "secret": vendorSecret, "trust_headers": true})
	require.ErrorContains(t, err, "applies only to the sender standard")
	require.Equal(t, "Standard Webhooks", Kind().Hook().String())
}

func TestStripeTimestamp(t *testing.T) {
	t.Parallel()
	verify := vendorVerifier(t, "stripe", vendorSecret)
	synctest.Test(t, func(t *testing.T) { // the clock stands still
		for offset, isAccepted := range map[int64]bool{-301: false, -300: true, 300: true, 301: false, 1 << 62: false, -1 << 62: false} {
			at := fmt.Sprint(time.Now().Unix() + offset)
			_, err := verify(http.Header{"Stripe-Signature": {fmt.Sprintf("t=%s,v1=%x", at, digest(vendorSecret, at+"."+vendorBody))}}, []byte(vendorBody))
			if isAccepted {
				require.NoError(t, err, offset)
			} else {
				require.ErrorContains(t, err, "within 5 minutes", offset)
			}
		}
	})
}

func TestStripeSignatureList(t *testing.T) {
	t.Parallel()
	verify, now := vendorVerifier(t, "stripe", vendorSecret), fmt.Sprint(time.Now().Unix())
	sign := func(at string) string { return fmt.Sprintf("%x", digest(vendorSecret, at+"."+vendorBody)) }
	fill := strings.NewReplacer("NOW", now, "GOOD", sign(now), "OLD", sign("1"), "UNTIMED", sign(""))
	for value, isAccepted := range map[string]bool{
		"t=NOW,v1=00,v1=zz,v1=GOOD,v0=00": true, "v1=GOOD,v1=00,t=NOW": true,
		"t=NOW,v0=GOOD": false, "t=NOW,v1=": false, "t=NOW,v1=GOOD00": false, "v1=UNTIMED": false,
		"t=1,t=NOW,v1=OLD": false, "t=NOW,t=1,v1=OLD": false,
	} {
		_, err := verify(http.Header{"Stripe-Signature": {fill.Replace(value)}}, []byte(vendorBody))
		require.Equal(t, isAccepted, err == nil, "%s: %v", value, err)
	}
}

func TestStripeThinEvent(t *testing.T) {
	t.Parallel()
	const body = `{"id":"evt_2","object":"v2.core.event","type":"v1.billing.meter.no_meter_found","created":"2026-10-01T12:00:00.000Z",
		"related_object":{"id":"mtr_1","type":"billing.meter"}}`
	m, err := vendorVerifier(t, "stripe", vendorSecret)(stripeHeader(vendorSecret, body), []byte(body))
	require.NoError(t, err)
	require.Equal(t, []string{"evt_2", "v1.billing.meter.no_meter_found"}, []string{m.ID, m.Attributes["type"]})
}

func TestGitHubSecretIsFreeText(t *testing.T) {
	t.Parallel()
	const secret = " one, two # ü "
	for _, settings := range []map[string]any{{"secret": secret}, {"secret_file": writeFile(t, "other\n"+secret+"\n")}} {
		settings["sender"] = "github"
		verify, err := openInlet(t, settings)
		require.NoError(t, err)
		_, err = verify(gitHubHeader(secret, "{}"), []byte("{}"))
		require.NoError(t, err)
		for _, part := range []string{"one", " one", "two", "#"} {
			_, err = verify(gitHubHeader(part, "{}"), []byte("{}"))
			require.Error(t, err, part)
		}
	}
	_, err := openInlet(t, map[string]any{"sender": "github", "secret_file": writeFile(t, secret+"\n# the old one\nother\n")})
	require.ErrorContains(t, err, "has a secret (number 2) that begins with #")
}

func TestGitHubForm(t *testing.T) {
	t.Parallel()
	form := url.Values{"payload": {vendorBody}}.Encode()
	for body, want := range map[string]string{form: vendorBody, vendorBody: vendorBody, "payload=%zz": "payload=%zz"} {
		header := gitHubHeader(vendorSecret, body)
		header.Set("Content-Type", "application/x-www-form-urlencoded")
		m, err := vendorVerifier(t, "github", vendorSecret)(header, []byte(body))
		require.NoError(t, err)
		require.Equal(t, []string{"application/json", want}, []string{m.ContentType, string(m.Body)})
	}
}

func TestGitHubPing(t *testing.T) {
	t.Parallel()
	verify, header := vendorVerifier(t, "github", vendorSecret), gitHubHeader(vendorSecret, "{}")
	header.Set("X-GitHub-Event", "ping")
	_, err := verify(header, []byte("{}"))
	require.ErrorIs(t, err, broker.ErrIgnore)
	_, err = verify(header, []byte("{ }"))
	require.ErrorContains(t, err, "no signature", "a ping shows whether the secret is right")
}

// Shopify has no library for Go. Its library for JavaScript, @shopify/shopify-api 13.1.0, has made this signature.
func TestSignatureOfShopifysLibrary(t *testing.T) {
	t.Parallel()
	header := shopifyHeader("", "")
	header.Set("X-Shopify-Hmac-Sha256", "eoCuYzW7Ta+0nEmBDg5/eiHSXHL431fhtNTNMCX6XGg=")
	_, err := vendorVerifier(t, "shopify", "example-client-secret-of-an-app")(header, []byte(`{"id":1,"note":"ü & more"}`))
	require.NoError(t, err)
}

func TestShopifyEvents(t *testing.T) {
	t.Parallel()
	header := http.Header{"Shopify-Action": {"update"}}
	for name, values := range shopifyHeader(vendorSecret, "{}") {
		header[strings.TrimPrefix(name, "X-")] = values
	}
	m, err := vendorVerifier(t, "shopify", vendorSecret)(header, []byte("{}"))
	require.NoError(t, err)
	require.Equal(t, "update", m.Attributes["action"])
	_, err = vendorVerifier(t, "shopify", vendorSecret)(header, []byte("[]"))
	require.ErrorContains(t, err, "no signature")
}

// FuzzVendorSignature checks that a header is accepted only if it contains the right signature.
func FuzzVendorSignature(f *testing.F) {
	f.Add("t=1,v1=00,v1,=,t=", "payload=%7B%7D")
	f.Add(fmt.Sprintf("sha256=%x", digest(vendorSecret, "payload=%")), "payload=%")
	verifiers := map[string]broker.Verifier{}
	for sender := range headerBySender {
		verifiers[sender] = vendorVerifier(f, sender, vendorSecret)
	}
	f.Fuzz(func(t *testing.T, signature, body string) {
		for sender, name := range map[string]string{"stripe": "Stripe-Signature", "github": "X-Hub-Signature-256", "shopify": "X-Shopify-Hmac-Sha256"} {
			header := headerBySender[sender](vendorSecret, body)
			isRight := header.Get(name) == signature
			header.Set(name, signature)
			_, err := verifiers[sender](header, []byte(body))
			require.Equal(t, isRight, err == nil, "%s: %v", sender, err)
		}
	})
}

// FuzzInletSecrets checks that no text gives an inlet an empty key, with which anyone could sign.
func FuzzInletSecrets(f *testing.F) {
	f.Add("v1,whsec_YQ==, polar_whs_0123456789\n \nwhsec_=")
	f.Add("v1,whsec_YQ")
	f.Fuzz(func(t *testing.T, text string) {
		for name, s := range schemes {
			keys, err := s.parseKeys(text)
			require.Equal(t, err == nil, len(keys) > 0, name)
			for _, key := range keys {
				require.NotEmpty(t, key, name)
			}
		}
	})
}
