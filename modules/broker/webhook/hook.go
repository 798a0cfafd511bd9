package webhook

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"holon/configs"
	"holon/modules/broker"
	"holon/transport/status"
)

// standardSender is the value of the setting sender for Standard Webhooks.
const standardSender = "standard"

// scheme describes how one kind of sender writes its secrets and signs its requests.
type scheme struct {
	// name describes the signatures for operators.
	name string
	// split splits the text of a setting into secrets, and keysOf returns the keys that a secret stands for.
	split  func(text string) []string
	keysOf func(secret string) ([][]byte, error)
	// verify returns the message of a request that one of the keys has signed.
	verify func(h *incomingWebhookSettings, keys [][]byte, header http.Header, body []byte) (broker.Message, error)
}

// schemes has an entry for each value of the setting sender.
var schemes = map[string]scheme{
	standardSender: {"Standard Webhooks", splitStandardSecrets, standardKeys, verifyStandard},
	"stripe":       {"Stripe's signature", splitSecrets, stripeKeys, verifyStripe},
	"github":       {"GitHub's signature", splitLines, lineKeys, verifyGitHub},
	"shopify":      {"Shopify's signature", splitSecrets, plainKeys, verifyShopify},
}

// incomingWebhookSettings holds the settings for receiving webhooks.
type incomingWebhookSettings struct {
	Sender       string `yaml:"sender" help:"whose signatures to verify; stripe, github, shopify, or standard for Standard Webhooks"`
	Secret       string `yaml:"secret" secret:"optional" help:"secret that the sender signs with, as the sender shows it; except for github, several may be separated by commas, and any of them is accepted"`
	SecretFile   string `yaml:"secret_file" help:"file with the secret, or with one secret on each line"`
	TrustHeaders bool   `yaml:"trust_headers" help:"accept CloudEvents in binary mode; the signature does not cover their ce- headers"`
}

// Validate checks the settings. An empty secret is valid, because not every node needs the secret.
func (h *incomingWebhookSettings) Validate() error {
	if err := configs.OneOf("sender", h.Sender, slices.Sorted(maps.Keys(schemes))...); err != nil {
		return err
	}
	if h.TrustHeaders && h.Sender != standardSender {
		return configs.Invalid("trust_headers", "applies only to the sender %s: remove it", standardSender)
	}
	if _, err := schemes[h.Sender].parseKeys(h.Secret); err != nil && h.Secret != "" {
		return configs.Invalid("secret", "%v", err)
	}
	return nil
}

func (h *incomingWebhookSettings) String() string { return schemes[h.Sender].name }

// DefaultMaxBytes returns the inlet's max_bytes if that is not set, or 0 for the usual default. GitHub gets the highest value, because it
// sends large messages and does not repeat a refused one.
func (h *incomingWebhookSettings) DefaultMaxBytes() int {
	return map[string]int{"github": 3 << 20}[h.Sender]
}

// Open returns a Verifier that reads the secrets for each request, so that their file can be replaced while the node runs.
func (h *incomingWebhookSettings) Open(broker.Env) (broker.Verifier, error) {
	s := schemes[h.Sender]
	if _, err := readKeys(h.Secret, h.SecretFile, copySecretHint, s.parseKeys); err != nil {
		return nil, err
	}
	return func(header http.Header, body []byte) (broker.Message, error) {
		keys, err := readKeys(h.Secret, h.SecretFile, copySecretHint, s.parseKeys)
		if err != nil {
			return broker.Message{}, status.New(status.Unavailable, "", "%v", err)
		}
		return s.verify(h, keys, header, body)
	}, nil
}

// verifyStandard verifies a request as Standard Webhooks specifies.
func verifyStandard(h *incomingWebhookSettings, keys [][]byte, header http.Header, body []byte) (broker.Message, error) {
	signed := signatureHeaders(header)
	if err := verifySignature(keys, signed, body); err != nil {
		return broker.Message{}, err
	}
	return h.toMessage(signed.Get(standardwebhooks.HeaderWebhookID), header, body)
}

// signatureHeaders returns the three signature headers under their Standard Webhooks names. It also accepts the prefix "svix-", under
// which Svix sends the same headers.
func signatureHeaders(header http.Header) http.Header {
	signed := http.Header{}
	for _, name := range []string{"id", "timestamp", "signature"} {
		signed.Set("webhook-"+name, cmp.Or(header.Get("webhook-"+name), header.Get("svix-"+name)))
	}
	return signed
}

// verifySignature returns nil if one of the keys has signed the request. Its errors are shown to the sender.
func verifySignature(keys [][]byte, signed http.Header, body []byte) error {
	for _, key := range keys {
		verifier, _ := standardwebhooks.NewWebhookRaw(key) // fails only for an empty key
		switch err := verifier.Verify(body, signed); {
		case err == nil:
			return nil
		case errors.Is(err, standardwebhooks.ErrRequiredHeaders):
			return errors.New("the request is not signed: it needs the headers webhook-id, webhook-timestamp and webhook-signature of Standard Webhooks; " +
				"for Stripe, GitHub or Shopify, change the inlet's setting sender")
		case errors.Is(err, standardwebhooks.ErrInvalidHeaders):
			return errors.New("webhook-timestamp is not a number: send the seconds since 1970")
		case errors.Is(err, standardwebhooks.ErrMessageTooOld), errors.Is(err, standardwebhooks.ErrMessageTooNew):
			return errors.New("webhook-timestamp is more than 5 minutes from the receiver's clock: sign each attempt with the current time, in seconds")
		}
	}
	return errors.New("no signature in webhook-signature matches: check the secret, and sign the exact bytes of the body")
}

// toMessage converts a webhook request with a valid signature to a message.
//
// The CloudEvents headers (ce-*) are used only if the "trust_headers" setting is on. The signature does not cover these headers, so
// anyone who has seen the request could send it again with other values.
func (h *incomingWebhookSettings) toMessage(id string, header http.Header, body []byte) (broker.Message, error) {
	attributes, contentType := readAttributes(header), header.Get("Content-Type")
	switch {
	case h.TrustHeaders:
		// Never trust the headers that identify the message. An attacker could resend the request with another ce-id, and the copy
		// would not be recognised as a duplicate. The source identifies a message only if its body is a CloudEvent.
		delete(attributes, "specversion")
		delete(attributes, "id")
		if bytes.Contains(body, []byte(`"specversion"`)) || strings.HasPrefix(strings.ToLower(contentType), broker.StructuredType) {
			delete(attributes, "source")
		}
	case attributes["type"] != "" && !strings.HasPrefix(strings.ToLower(contentType), broker.StructuredType):
		// Reject the request, because its ce-type header is not trusted. Simply ignoring the header could send the event to the wrong
		// topic.
		return broker.Message{}, errors.New("the signature does not cover the header ce-type: send the CloudEvent in structured mode, " +
			"or have the receiver set trust_headers")
	default:
		maps.DeleteFunc(attributes, func(name, _ string) bool { return name != "traceparent" })
	}
	if attributes["type"] == "" {
		// Standard Webhooks recommends that the body has a member named "type".
		var payload struct {
			Type string `json:"type"`
		}
		if json.Unmarshal(body, &payload) == nil && payload.Type != "" {
			attributes["type"] = payload.Type
		}
	}
	return broker.Message{ID: id, ContentType: contentType, Attributes: attributes, Body: body}, nil
}
