package webhook

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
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
	// minPlainSecretLength is the minimum length of an inlet's secret that has no prefix to mark it as one. Without this limit, each
	// word of a comment in secret_file would be a key that anyone can guess.
	minPlainSecretLength = 16
	copySecretHint       = "copy the secret from the sender's settings for this webhook"
)

// signingKeys are the keys that sign an outlet's requests. There are several while a secret is being rotated.
type signingKeys []*standardwebhooks.Webhook

// readKeys parses the setting secret, or the file that secret_file names. hint tells the operator where to get a secret.
func readKeys[Keys any](secret, file, hint string, parse func(string) (Keys, error)) (keys Keys, err error) {
	text, err := broker.Secret("secret", secret, file)
	switch {
	case err != nil:
		return keys, err
	case text == "":
		return keys, errors.New("neither secret nor secret_file is set: " + hint)
	}
	switch keys, err = parse(text); {
	case err == nil:
		return keys, nil
	case file != "":
		return keys, fmt.Errorf("secret_file %s %w", file, err)
	}
	return keys, fmt.Errorf("secret %w", err)
}

// splitSecrets splits secrets that are separated by commas or white space.
func splitSecrets(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// validateSecret checks the format of an outlet's setting secret. An empty value is valid, because not every node needs the secret.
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
	for _, secret := range splitSecrets(text) {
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

// parseKeys returns the keys with which an inlet verifies requests. An inlet cannot choose its secret, so parseKeys accepts shorter
// secrets and more forms than parseSigningKeys does. Its errors are incomplete sentences too.
func (s scheme) parseKeys(text string) (all [][]byte, err error) {
	for i, secret := range s.split(text) {
		keys, err := s.keysOf(secret)
		if err != nil {
			return nil, fmt.Errorf("has a secret (number %d) %w: %s", i+1, err, copySecretHint)
		}
		all = append(all, keys...)
	}
	if len(all) == 0 {
		return nil, errors.New("has no secret: " + copySecretHint)
	}
	return all, nil
}

// splitStandardSecrets is like splitSecrets, but leaves out the "v1," that Supabase puts before a secret.
func splitStandardSecrets(text string) []string {
	return slices.DeleteFunc(splitSecrets(text), func(word string) bool { return word == "v1" })
}

// splitLines splits secrets that are free text. It keeps the spaces of a secret, and leaves out blank lines.
func splitLines(text string) []string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
}

// standardKeys returns the keys with which a sender of Standard Webhooks may sign. The specification decodes the base64 after whsec_.
// Polar signs with the text of its older secrets instead, even if they begin with whsec_, so such a secret gives two keys.
func standardKeys(secret string) ([][]byte, error) {
	encoded, prefixed := strings.CutPrefix(secret, secretPrefix)
	switch key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=")); {
	case strings.HasPrefix(secret, "whpk_"):
		return nil, errors.New("that is a public key, and asymmetric signatures are not supported")
	case !prefixed:
		return plainKeys(secret)
	case err != nil || len(key) == 0:
		return nil, errors.New("that is not base64 after " + secretPrefix)
	default:
		return [][]byte{key, []byte(secret)}, nil
	}
}

// stripeKeys returns the whole secret as the key. It checks the prefix, because Stripe's API keys are easily taken for the secret.
func stripeKeys(secret string) ([][]byte, error) {
	if !strings.HasPrefix(secret, secretPrefix) || secret == secretPrefix {
		return nil, errors.New("that is not " + secretPrefix + " followed by text, as the signing secret of a Stripe endpoint is")
	}
	return textKeys(secret)
}

func plainKeys(secret string) ([][]byte, error) {
	if len(secret) < minPlainSecretLength {
		return nil, fmt.Errorf("of under %d characters, which may be a stray word (for the sender standard, give such a secret as whsec_ and its base64)", minPlainSecretLength)
	}
	return textKeys(secret)
}

// lineKeys returns a line of free text as the key. It refuses what looks like a comment, because others could guess that key.
func lineKeys(secret string) ([][]byte, error) {
	if strings.HasPrefix(strings.TrimSpace(secret), "#") {
		return nil, errors.New("that begins with #, like a comment (remove the line, or choose another secret at the sender)")
	}
	return textKeys(secret)
}

func textKeys(secret string) ([][]byte, error) { return [][]byte{[]byte(secret)}, nil }
