package codec_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/codec"
)

// FuzzDecode gives any text to each decoder, whose result must survive being written again. It also gives the text to each encoder, as
// an external system or a handler's error could. Package model has the tests with the exact bytes.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{
		"", "\n", "\n\n", "\n\n\n", " ", "e1", "e1\n\ntenant=7", "inlet bank\nid=1&x=%0A%0A\n\ntenant=7", "a\n%zz;=&&",
		"refused no stamp\nr1 0 2 1", "hopeless", "waits, as its handler has requested, for 1m30s: busy",
		"waits, as its handler has requested, for -1s:", "waits, as its handler has requested, for 99999999999h", "\x00\xff",
		"e1\n\n~actor=ada&~actor=&z=1&~actor=%zz",
	} {
		f.Add(seed, int64(time.Second))
	}
	f.Fuzz(func(t *testing.T, text string, pause int64) {
		envelope := codec.DecodeEvent(codec.EventFields{Cause: text})
		require.NotContains(t, envelope.Cause, "\n")
		require.True(t, strings.HasPrefix(text, envelope.Cause))
		require.Equal(t, envelope, codec.DecodeEvent(codec.EncodeEvent(envelope)))
		require.Equal(t, envelope.Attributes == "", envelope.Attributes.Decode() == nil)

		timer := codec.DecodeTimer("t1", text)
		require.Equal(t, timer, codec.DecodeTimer("t1", codec.EncodeTimer(timer)))

		if failure, ok := codec.DecodeClaimFailure(text); ok {
			again, _ := codec.DecodeClaimFailure(codec.EncodeClaimFailure(failure))
			require.Equal(t, failure, again)
		}

		require.GreaterOrEqual(t, codec.DecodePause(text), time.Duration(0))
		if pause > 0 {
			require.Equal(t, time.Duration(pause), codec.DecodePause(codec.EncodeReason(text, time.Duration(pause))))
		}

		sent := codec.Envelope{Cause: "inlet bank", Attributes: codec.EncodeAttributes(map[string]string{text: text})}
		received := codec.DecodeEvent(codec.EncodeEvent(sent))
		require.Equal(t, sent, received, "an attribute must not become a context value")
		if received.Attributes != "" {
			require.Equal(t, map[string]string{text: text}, received.Attributes.Decode())
		}
	})
}
