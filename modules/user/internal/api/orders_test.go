package api_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/order/orderfx"
	"holon/modules/user/userfx"
)

func TestDocumentHasOrderTotalsOnlyWithTheShop(t *testing.T) {
	t.Parallel()
	describe := func(more ...modules.Module) (text string, required []string) {
		n := modulestest.Start(t, modulestest.InProcess, append(more, gatewayfx.Module(), userfx.Module()))
		var document struct {
			Components struct {
				Schemas map[string]struct{ Required []string }
			}
		}
		body := get(t, n, "/openapi.json", "").Body
		require.NoError(t, json.Unmarshal(body, &document))
		require.Contains(t, document.Components.Schemas, "UserAccountListOutputBody")
		return string(body), document.Components.Schemas["UserProfile"].Required
	}
	text, required := describe()
	require.Equal(t, profileFields, required)
	require.NotRegexp(t, `order.(count|totals)`, text)

	_, required = describe(orderfx.Module())
	require.ElementsMatch(t, shopProfileFields, required)
}
