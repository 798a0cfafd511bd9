package trust_test

import (
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

func TestWeakSecrets(t *testing.T) {
	t.Parallel()
	good := trust.NewSecret()
	for why, all := range map[string][]string{
		"no secret":        {",", " \n"},
		"too short":        {"secret", "x7Gq2LmZ9vB4nK8sW1cR5tY3hJ6dF0p"},
		"blanks":           {"correct horse battery staple and more words", good + " " + good},
		"not copied whole": {good[:len(good)-1]},
		"on a line of its": {good + good, "fJ0kV/XCynZZO5zdGa/cDzSSU4gQwbXi+bib5qnhfbg=" + good},
		"wrapped":          {"3oJlwmYXrzcZ0fqd6TKd+iy5mdANetmS4E5ZBmrhng7W0A4Hhy3JD/sCtkGgfQrb\nOV/k8Tz1pLw0c9XvNe2hYg=="},
		"join token":       {"hln1.q7zk3mfxw2d5rbv6jhn4tycg2eu7ops5ail3xkw6dzq4mbr2vfja"},
		"longer than":      {strings.Repeat("x", 513)},
		"more than 4":      {strings.Join([]string{good, trust.NewSecret(), trust.NewSecret(), trust.NewSecret(), trust.NewSecret()}, ",")},
		"secret 2 of 2":    {good + ",old", good + "\r\nold\r\n"},
		"without punctuation": {
			"${HOLON_CLUSTER_SECRET_OF_THE_SHOP}", "<put-the-output-of-the-command-here>", `"` + good + `"`,
			"q{7Z!k3m#Fx(w2D5)r%bV6j*hN4t<yC$", "q7Z,k3m#Fx(w2D5)r%bV6j*hN4t<yC$|", "q,Z,k3m,Fx,w2D5,r%bV6j*hN4t<yC$|",
		},
		"pattern": {
			strings.Repeat("a", 64), strings.Repeat("0123456789abcdef", 2), strings.Repeat("0123456789abcdef", 4), strings.Repeat("deadbeef", 8),
			strings.Repeat("x7Gq2LmZ9vB4nK8s", 2), "abcdefghijklmnopqrstuvwxyz012345", "ZYXWVUTSRQPONMLKJIHGFEDCBA987654",
			"00112233445566778899aabbccddeeff", "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
			"a1b2c3d4e5f6a7b8c9d0e1f2a3b4c5d6", "qwertyuiopasdfghjklzxcvbnm123456", "1qaz2wsx3edc4rfv5tgb6yhn7ujm8ik9",
			"00000000-0000-0000-0000-000000000000", base64.StdEncoding.EncodeToString(make([]byte, 32)), "hlns1." + strings.Repeat("a", 52),
		},
		"words": {
			"correct-horse-battery-staple-and-more", "correcthorsebatterystapleandmorewords", "ThisIsTheKeyOfOurProductionCluster2026",
			"PUT_A_LONG_RANDOM_VALUE_HERE_BEFORE_YOU_DEPLOY", "x7Gq2LmZ9vB4nK8s-CHANGE_ME-W1cR5tY3hJ6dF0p", "holon-dev-cluster-key-for-local-testing",
			"the.quick.brown.fox.jumps.over.the.lazy.dog", "mein-sehr-geheimes-kennwort-fuer-alle-knoten", "REPLACE-WITH-THE-OUTPUT-OF-holon-cluster-secret",
		},
		"form of a text": {
			base64.StdEncoding.EncodeToString([]byte("our shop's key for staging, 2026\n")), hex.EncodeToString([]byte("Tr0ub4dor&3/xkcd-936")),
		},
	} {
		for _, weak := range all {
			err := trust.CheckSecrets(weak)
			require.ErrorContains(t, err, why, "%q", weak)
			if len(weak) > 16 {
				require.NotContains(t, err.Error(), weak[6:16])
			}
		}
	}
	require.NoError(t, trust.CheckSecrets(" "+good+" ,\r\n"+good+"\r"+trust.NewSecret()+"\n"))
}

// TestRandomSecretsPass tries what the usual generators print.
func TestRandomSecretsPass(t *testing.T) {
	t.Parallel()
	rounds := 500
	if testenv.Proving() {
		rounds = 100_000
	}
	source := rand.NewChaCha8([32]byte{1})
	of := func(alphabet string) (s string) {
		for range 32 {
			s += string(alphabet[source.Uint64()%uint64(len(alphabet))])
		}
		return s
	}
	const lower = "abcdefghijklmnopqrstuvwxyz"
	raw := make([]byte, 32)
	for range rounds {
		_, _ = source.Read(raw)
		for _, s := range []string{
			"hlns1." + strings.ToLower(base32.StdEncoding.EncodeToString(raw))[:52],
			base64.StdEncoding.EncodeToString(raw), base64.RawURLEncoding.EncodeToString(raw[:24]), hex.EncodeToString(raw), hex.EncodeToString(raw[:16]),
			base64.StdEncoding.EncodeToString([]byte(hex.EncodeToString(raw))),
			fmt.Sprintf("%x-%x-%x-%x-%x", raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:16]),
			of(lower + strings.ToUpper(lower) + "0123456789"), of(lower + "0123456789"),
		} {
			if err := trust.CheckSecrets(s); err != nil {
				t.Errorf("%s: %v", s, err)
			}
		}
	}
}
