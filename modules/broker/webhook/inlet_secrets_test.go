package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
	"holon/modules/broker"
)

func writeFile(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// openInlet loads an inlet's settings from a file, as a node does, and opens the inlet.
func openInlet(t testing.TB, settings map[string]any) (broker.Verifier, error) {
	t.Helper()
	text, err := json.Marshal(map[string]any{"webhook": settings})
	require.NoError(t, err)
	hook := Kind().Hook()
	if _, err := loader.Load(loader.Sources{File: writeFile(t, string(text))}, nil, loader.Section{Key: "webhook", Into: hook}); err != nil {
		return nil, err
	}
	return hook.Open(broker.Env{})
}

func digest(key, text string) []byte {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// standardHeader signs the body {} as Standard Webhooks specifies.
func standardHeader(key string) http.Header {
	now := fmt.Sprint(time.Now().Unix())
	return http.Header{
		"Webhook-Id": {"m1"}, "Webhook-Timestamp": {now},
		"Webhook-Signature": {"v1," + base64.StdEncoding.EncodeToString(digest(key, "m1."+now+".{}"))},
	}
}

func TestInletTakesSecretsAsSendersHandThemOut(t *testing.T) {
	t.Parallel()
	const (
		key         = "a key of more than 24 bytes"
		polarSecret = "polar_whs_0123456789abcdefghijABCDEFGHIJ0123456789abc"
		// Polar has also handed out secrets that look like those of Standard Webhooks, and signs with their text.
		polarLookAlike = "whsec_0123456789abcdefghijABCDEFGHIJ0123456789abc"
	)
	secret := "whsec_" + base64.StdEncoding.EncodeToString([]byte(key))
	for name, c := range map[string]struct {
		secret string
		keys   []string
	}{
		"under 24 bytes":     {"whsec_c2hvcnQ=", []string{"short"}},
		"Supabase":           {"v1," + secret, []string{key}},
		"Polar":              {polarSecret, []string{polarSecret}},
		"Polar with whsec_":  {polarLookAlike, []string{polarLookAlike}},
		"one ends in v1":     {"whsec_YWv1," + secret, []string{"ak\xf5", key}},
		"several with comma": {"whsec_c2hvcnQ=, v1," + secret + "," + polarSecret, []string{"short", key, polarSecret}},
		"several on lines":   {"v1,whsec_c2hvcnQ=\r\n\r\nv1," + secret + "\n" + polarSecret + "\n", []string{"short", key, polarSecret}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, settings := range []map[string]any{{"secret": c.secret}, {"secret_file": writeFile(t, c.secret)}} {
				verify, err := openInlet(t, settings)
				require.NoError(t, err)
				for _, key := range c.keys {
					_, err = verify(standardHeader(key), []byte("{}"))
					require.NoError(t, err)
				}
				for _, guess := range []string{"", "v1", "whsec_"} {
					_, err = verify(standardHeader(guess), []byte("{}"))
					require.ErrorContains(t, err, "no signature", guess)
				}
			}
		})
	}
}

func TestInletRefusesWhatIsNoSecret(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ sender, secret, want string }{
		{"standard", "whsec_", "(number 1) that is not base64 after whsec_"},
		{"standard", "whsec_c2hvcnQ= whsec_$hidden_variable_name", "(number 2) that is not base64 after whsec_"},
		{"standard", "whsec_c2hvcnQ=\n# hidden comment", "(number 2) of under 16 characters"},
		{"standard", "v1,", "has no secret"},
		{"standard", "whpk_hiddenAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=", "public key"},
		{"standard", ",", "has no secret"},
		{"stripe", "sk_test_hidden_0123456789", "that is not whsec_"},
		{"stripe", "whsec_", "that is not whsec_"},
		{"shopify", "shpss_hidden_0123456789 # old", "(number 2) of under 16 characters"},
	} {
		for _, settings := range []map[string]any{{"secret": c.secret}, {"secret_file": writeFile(t, c.secret)}} {
			settings["sender"] = c.sender
			_, err := openInlet(t, settings)
			require.ErrorContains(t, err, c.want, c.secret)
			require.NotContains(t, err.Error(), "hidden")
			require.NotContains(t, err.Error(), "openssl")
		}
	}
}

func TestInletWithoutSecretIsToldToAskTheSender(t *testing.T) {
	t.Parallel()
	_, err := openInlet(t, map[string]any{})
	require.EqualError(t, err, "neither secret nor secret_file is set: copy the secret from the sender's settings for this webhook")
}

func TestOutletStillNeedsAStrongSecret(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{"whsec_c2hvcnQ=", "polar_whs_0123456789abcdefghijABCDEFGHIJ", "v1,whsec_0123456789abcdefghijABCDEFGHIJ0123456789abc"} {
		target := Kind().Target().(*targetSettings)
		target.Secret = secret
		require.ErrorContains(t, target.Validate(), "openssl rand", secret)
	}
}
