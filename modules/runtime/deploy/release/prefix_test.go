package release

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// Staging shares the database of production, which has no prefix.
func TestPrefixThatPublishInDoesNotKnow(t *testing.T) {
	testenv.Slow(t)
	production := newTestNode(t, "postgres")
	staging := &testNode{t: t, params: production.params}
	staging.params.Dir = t.TempDir()
	staging.params.Server = new(*production.params.Server)
	staging.params.Server.Prefix = "staging_"
	t.Cleanup(staging.stop)
	fee := feeWith()
	fee.topics = []contract.AnyTopic{contract.Topic[string]{Name: "fee.due", Staged: true, Key: func(key string) string { return key }}}

	require.Empty(t, checkFee(staging, fee), "PublishIn would fail")
	require.Empty(t, production.deploy("", fee))
	require.Empty(t, checkFee(staging, feeWith()), "no topic is staged")
	require.Equal(t, "refused fee:prefix", checkFee(staging, fee))
	require.Equal(t, "fee:prefix", staging.deploy("", fee))
	require.Empty(t, staging.deploy("fee:prefix", fee))
	fee.migrations = append(fee.migrations, addTax)
	require.Empty(t, production.deploy("", fee), "staging never stops production")

	t.Setenv("HOLON_DATABASE_PREFIX", "staging_")
	require.Empty(t, staging.deploy("", fee))
}
