package webhook

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"sync/atomic"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"holon/modules/broker"
)

// hook is the settings of an inlet.
type hook struct {
	Secret     string `yaml:"secret" secret:"optional" help:"whsec_ and base64, which the sender signs with; of several, separated by commas, any one will do"`
	SecretFile string `yaml:"secret_file" help:"file with the secret, or with one secret on each line"`
}

func (h *hook) Validate() error { return validateSecret(h.Secret) }

func (h *hook) String() string { return "Standard Webhooks" }

// Open returns a Verifier that reads the secrets for each request, so that their file can be replaced while the node runs.
func (h *hook) Open(env broker.Env) (broker.Verifier, error) {
	if _, err := readKeys(h.Secret, h.SecretFile); err != nil {
		return nil, err
	}
	var unreadable atomic.Bool
	return func(header http.Header, body []byte) (broker.Message, error) {
		all, err := readKeys(h.Secret, h.SecretFile)
		if logged := unreadable.Swap(err != nil); err != nil {
			if !logged {
				env.Log.Error("an inlet cannot read its secret, so it refuses all requests", "inlet", env.Name, "err", err)
			}
			return broker.Message{}, errors.New("the receiver cannot read its secret: try again later")
		}
		signed := signatureHeaders(header)
		if err := verify(all, signed, body); err != nil {
			return broker.Message{}, err
		}
		return message(signed.Get(standardwebhooks.HeaderWebhookID), header, body), nil
	}, nil
}

// signatureHeaders returns the three headers under their standard names. Svix sends the same ones with its own prefix.
func signatureHeaders(header http.Header) http.Header {
	signed := http.Header{}
	for _, name := range []string{"id", "timestamp", "signature"} {
		signed.Set("webhook-"+name, cmp.Or(header.Get("webhook-"+name), header.Get("svix-"+name)))
	}
	return signed
}

// verify returns an error for the sender to read.
func verify(all keys, signed http.Header, body []byte) error {
	for _, key := range all {
		switch err := key.Verify(body, signed); {
		case err == nil:
			return nil
		case errors.Is(err, standardwebhooks.ErrRequiredHeaders):
			return errors.New("the request is not signed: it needs the headers webhook-id, webhook-timestamp and webhook-signature of Standard Webhooks")
		case errors.Is(err, standardwebhooks.ErrInvalidHeaders):
			return errors.New("webhook-timestamp is not a number: send the seconds since 1970")
		case errors.Is(err, standardwebhooks.ErrMessageTooOld), errors.Is(err, standardwebhooks.ErrMessageTooNew):
			return errors.New("webhook-timestamp is more than 5 minutes from the receiver's clock: sign each attempt with the current time, in seconds")
		}
	}
	return errors.New("no signature in webhook-signature matches: check the secret, and sign the exact bytes of the body")
}

func message(id string, header http.Header, body []byte) broker.Message {
	found := attributes(header)
	// The signature does not cover ce- headers. If they identified the message, a copy of a request with another ce-id would have a second
	// effect.
	for _, name := range []string{"specversion", "id", "source"} {
		delete(found, name)
	}
	if found["type"] == "" {
		// Standard Webhooks recommends a body with a member "type".
		var payload struct {
			Type string `json:"type"`
		}
		if json.Unmarshal(body, &payload) == nil && payload.Type != "" {
			found["type"] = payload.Type
		}
	}
	return broker.Message{ID: id, ContentType: header.Get("Content-Type"), Attributes: found, Body: body}
}
