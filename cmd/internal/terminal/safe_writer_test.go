package terminal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSafeWriter writes untrusted text in chunks of every length.
func TestSafeWriter(t *testing.T) {
	t.Parallel()
	const said, shown = "a\u009b31mb\u202ec\x1b[2J é\u200d漢\n\t\xff", `a\u009b31mb\u202ec\u001b[2J é` + "\u200d漢\n\t\ufffd"
	for size := range len(said) {
		var out bytes.Buffer
		v := &SafeWriter{To: &out}
		for rest := []byte(said); len(rest) > 0; {
			n, err := v.Write(rest[:min(size+1, len(rest))])
			require.NoError(t, err)
			rest = rest[n:]
		}
		require.Equal(t, shown, out.String(), size+1)
	}
}

func TestHiddenCharacters(t *testing.T) {
	t.Parallel()
	for _, r := range "\r\x7f\u0085\u00ad\u034f\u061c\u180e\u200b\u200f\u2028\u2029\u202e\u2060\u2064\u2066\u206f\u3164\ufeff\ufff9\U000e0041\U000e0100" {
		var out bytes.Buffer
		_, err := fmt.Fprintf(&SafeWriter{To: &out}, `"a%cb"`, r)
		require.NoError(t, err)
		require.Regexp(t, `^"a(\\u[0-9a-f]{4})+b"$`, out.String())
		var read string
		require.NoError(t, json.Unmarshal(out.Bytes(), &read))
		require.Equal(t, "a"+string(r)+"b", read, "JSON keeps its meaning")
		require.Equal(t, "a b", Printable(read))
	}
	const plain = "é\u00a0漢 می\u200cخواهم \u0600 ❤\ufe0f 👩\u200d💻"
	require.Equal(t, plain, Printable(plain))
}

func TestNameOfTheProgram(t *testing.T) {
	t.Parallel()
	for said, shown := range map[string]string{
		"no node runs\n  → holon run\n":                             "no node runs\n  → shop run\n",
		`{"hint":"holon run, or (holon backup)\nholon top"}`:        `{"hint":"shop run, or (shop backup)\nshop top"}`,
		"made role holon\nnext: holon run --name holon\n":           "made role holon\nnext: shop run --name holon\n",
		`holon  user  node holon is up: "holon run" {"a": "holon"}`: `holon  user  node holon is up: "holon run" {"a": "holon"}`,
		"holon running, holon user@example.com, holon user-2":       "holon running, holon user@example.com, holon user-2",
		`not "the holon demo"; see holon help`:                      `not "the holon demo"; see shop help`,
		`["not \"the holon demo\" (holon top)"]`:                    `["not \"the holon demo\" (shop top)"]`,
		"  3 | cluster: the holon demo\n  see: holon config":        "  3 | cluster: the holon demo\n  see: shop config",
		"holon.yaml ./holon-data HOLON_TOKEN holon_http":            "holon.yaml ./holon-data HOLON_TOKEN holon_http",
		"/etc/holon/holon.yaml holon/modules X-Holon":               "/etc/holon/holon.yaml holon/modules X-Holon",
	} {
		for name, want := range map[string]string{"shop": shown, "holon": said, "": said} {
			var out bytes.Buffer
			_, err := (&SafeWriter{To: &out, Program: name}).Write([]byte(said))
			require.NoError(t, err)
			require.Equal(t, want, out.String())
		}
	}
}
