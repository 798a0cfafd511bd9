package move

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

func TestCompareSettings(t *testing.T) {
	t.Parallel()
	type settings = map[string]string
	node := func(to, keep string) settings {
		return settings{"backup.to": to, "backup.keep": keep, "delivery.keep": "168h"}
	}
	for name, c := range map[string]struct {
		source, target admin.MoveOffer
		// want is a part of the only warning, or empty for none.
		want string
	}{
		"the same backup":        {admin.MoveOffer{NodeSettings: node("/b", "72h")}, admin.MoveOffer{NodeSettings: node("/b", "72h")}, ""},
		"no backup":              {admin.MoveOffer{NodeSettings: node("/b", "1h")}, admin.MoveOffer{NodeSettings: node("", "72h")}, "order will have NO continuous backup"},
		"another backup":         {admin.MoveOffer{NodeSettings: node("/b", "1h")}, admin.MoveOffer{NodeSettings: node("/c", "72h")}, "apply: backup.keep, backup.to."},
		"the first backup":       {admin.MoveOffer{NodeSettings: node("", "72h")}, admin.MoveOffer{NodeSettings: node("/b", "1h")}, ""},
		"data on a server":       {admin.MoveOffer{NodeSettings: node("/b", "72h"), Engine: "db:5432/shop", BackedUp: true}, admin.MoveOffer{NodeSettings: node("", "72h")}, ""},
		"backups in folders":     {admin.MoveOffer{BackedUp: true}, admin.MoveOffer{}, "Back up node b too"},
		"events are kept less":   {admin.MoveOffer{NodeSettings: settings{"delivery.keep": "720h"}}, admin.MoveOffer{NodeSettings: settings{"delivery.keep": "168h"}}, "apply: delivery.keep."},
		"an outlet is lacking":   {admin.MoveOffer{Settings: settings{"outlets.crm.url": "u", "outlets.crm.topics": "t"}}, admin.MoveOffer{}, "Node b has no outlet crm. Nothing will be sent"},
		"an inlet is lacking":    {admin.MoveOffer{Settings: settings{"inlets.pay.topics": "t"}}, admin.MoveOffer{}, "Node b has no inlet pay. Nothing will be received"},
		"an outlet is different": {admin.MoveOffer{Settings: settings{"outlets.crm.url": "u"}}, admin.MoveOffer{Settings: settings{"outlets.crm.url": "v"}}, "apply: outlets.crm.url."},
	} {
		c.source.Module, c.source.From, c.source.Engine = "order", "a", cmp.Or(c.source.Engine, engineSQLite)
		warnings := compareSettings(c.source, c.target, "b")
		if c.want == "" {
			require.Empty(t, warnings, name)
			continue
		}
		require.Len(t, warnings, 1, name)
		require.Contains(t, warnings[0], c.want, name)
	}
}
