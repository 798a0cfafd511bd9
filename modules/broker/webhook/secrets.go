package webhook

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"unicode"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"holon/configs"
	"holon/modules/broker"
)

const (
	secretPrefix = "whsec_"
	// minKeyBytes is the minimum size of a key in the Standard Webhooks specification.
	minKeyBytes    = 24
	makeSecretHint = `echo "whsec_$(openssl rand -base64 32)" makes one`
)

// signingKeys are the keys that sign and verify requests. There are several while a secret is being rotated.
type signingKeys []*standardwebhooks.Webhook

// readSigningKeys returns the signing keys from the "secret" setting, or from the file that "secret_file" names.
func readSigningKeys(secret, file string) (signingKeys, error) {
	text, err := broker.Secret("secret", secret, file)
	switch {
	case err != nil:
		return nil, err
	case text == "":
		return nil, errors.New("neither secret nor secret_file is set: both sides need the same secret, and " + makeSecretHint)
	}
	keys, err := parseSigningKeys(text)
	switch {
	case err == nil:
		return keys, nil
	case file != "":
		return nil, fmt.Errorf("secret_file %s %w", file, err)
	}
	return nil, fmt.Errorf("secret %w", err)
}

// validateSecret checks the format of the setting secret. An empty value is valid, because not every node needs the secret.
func validateSecret(secret string) error {
	if secret == "" {
		return nil
	}
	if _, err := parseSigningKeys(secret); err != nil {
		return configs.Invalid("secret", "%v", err)
	}
	return nil
}

// parseSigningKeys parses secrets that are separated by commas or white space. An error's text is an incomplete sentence, so the caller must
// put the name of the setting before it.
func parseSigningKeys(text string) (signingKeys, error) {
	var keys signingKeys
	for secret := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		encoded, prefixed := strings.CutPrefix(secret, secretPrefix)
		raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
		switch {
		case !prefixed || err != nil:
			return nil, fmt.Errorf("has a secret (number %d) that is not %s followed by base64: %s", len(keys)+1, secretPrefix, makeSecretHint)
		case len(raw) < minKeyBytes:
			return nil, fmt.Errorf("has a secret (number %d) of %d bytes, and the minimum is %d: %s", len(keys)+1, len(raw), minKeyBytes, makeSecretHint)
		}
		key, _ := standardwebhooks.NewWebhookRaw(raw) // fails only for an empty key
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("has no secret: " + makeSecretHint)
	}
	return keys, nil
}
