package callctx_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/calls/callctx"
)

func TestActorHasItsStoredForm(t *testing.T) {
	require.Equal(t, "~actor=ada&~actor=", callctx.AppendActor("", callctx.Actor{Subject: "ada"}))
	require.Equal(t, "tenant=7&~actor=idp%7Cada&~actor=k1", callctx.AppendActor("tenant=7", callctx.Actor{Subject: "idp|ada", Key: "k1"}))
	require.Equal(t, "tenant=7", callctx.AppendActor("tenant=7", callctx.Actor{}))
}

// Release 0.6 parses the values and writes them again, and does not compare a name with two entries.
func TestActorSurvivesTheReleaseBefore(t *testing.T) {
	for _, values := range []url.Values{{}, {"a~actor": {`"&~actor=eve"`}}, {"tenant": {"7"}, "über": {"1"}}} {
		for _, actor := range []callctx.Actor{{Subject: "ada"}, {Key: "k1"}, {Subject: "a&~actor=b\n\n", Key: "%"}} {
			parsed, err := url.ParseQuery(callctx.AppendActor(values.Encode(), actor))
			require.NoError(t, err)
			require.Len(t, parsed[callctx.ActorName], 2)
			rest, found := callctx.CutActor(parsed.Encode())
			require.Equal(t, values.Encode(), rest)
			require.Equal(t, actor, found)
		}
	}
}
