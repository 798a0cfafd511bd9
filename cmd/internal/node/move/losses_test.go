package move

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/status"
)

func TestLosses(t *testing.T) {
	t.Parallel()
	type settings = map[string]string
	module := func(s settings) admin.MoveOffer { return admin.MoveOffer{Settings: s} }
	node := func(s settings) admin.MoveOffer { return admin.MoveOffer{NodeSettings: s} }
	backup := func(to, keep string) admin.MoveOffer { return node(settings{"backup.to": to, "backup.keep": keep}) }
	onServer := backup("/b", "72h")
	onServer.Engine = "db:5432/shop"
	onServer.BackedUp = true
	for name, c := range map[string]struct {
		source, target admin.MoveOffer
		// want has the names of the losses.
		want string
	}{
		"another value":             {module(settings{"order.fee": "250"}), module(settings{"order.fee": "0"}), "order.fee"},
		"a later release's setting": {module(nil), module(settings{"order.tax": "7"}), ""},
		"no backup":                 {backup("/b", "1h"), backup("", "72h"), "backup.to"},
		"another backup target":     {backup("/b", "72h"), backup("/c", "72h"), ""},
		"a shorter backup":          {backup("/b", "72h"), backup("/b", "1h"), "backup.keep"},
		"the first backup":          {backup("", "72h"), backup("/b", "1h"), ""},
		"data on a server":          {onServer, backup("", "72h"), ""},
		"snapshots":                 {admin.MoveOffer{BackedUp: true}, admin.MoveOffer{}, "snapshots"},
		"snapshots on both":         {admin.MoveOffer{BackedUp: true}, admin.MoveOffer{BackedUp: true}, ""},
		"snapshots, then a backup":  {admin.MoveOffer{BackedUp: true}, backup("/b", "72h"), ""},
		"events are kept less":      {node(settings{"delivery.keep": "720h"}), node(settings{"delivery.keep": "168h"}), "delivery.keep"},
		"no mail server":            {node(settings{"smtp.addr": "a:25"}), node(settings{"smtp.addr": ""}), "smtp.addr"},
		"another mail server":       {node(settings{"smtp.addr": "a:25"}), node(settings{"smtp.addr": "b:25"}), ""},
		"an outlet is lacking":      {module(settings{"outlets.crm.url": "u", "outlets.crm.topics": "t"}), module(nil), "outlets.crm"},
		"an inlet is lacking":       {module(settings{"inlets.pay.topics": "t"}), module(nil), "inlets.pay"},
		"an outlet is different":    {module(settings{"outlets.crm.url": "u"}), module(settings{"outlets.crm.url": "v"}), "outlets.crm.url"},
	} {
		c.source.Engine = cmp.Or(c.source.Engine, engineSQLite)
		var names []string
		for _, l := range (nodeComparison{source: c.source, target: c.target, sendsMail: true}).losses() {
			names = append(names, l.name)
		}
		require.Equal(t, c.want, strings.Join(names, ","), name)
	}
}

func TestWhatAModuleCannotLose(t *testing.T) {
	t.Parallel()
	source := admin.MoveOffer{Module: "price", Release: "1", Settings: map[string]string{"price.old": "250"}, NodeSettings: map[string]string{"smtp.addr": "a:25"}}
	target := admin.MoveOffer{Module: "price", Release: "2", NodeSettings: map[string]string{"smtp.addr": ""}}
	require.Empty(t, nodeComparison{source: source, target: target}.losses(), "a setting that the release has removed, and an unused mail server")
}

func TestRefusalNamesTheAcceptedLossesToo(t *testing.T) {
	t.Parallel()
	source := admin.MoveOffer{Module: "price", Engine: engineSQLite, Settings: map[string]string{"price.fee": "250"}}
	target := admin.MoveOffer{Module: "price", Engine: engineSQLite, Settings: map[string]string{"price.fee": "0"}}
	_, err := checkLosses(nodeComparison{source: source, target: target, ignoresDatabaseURL: true}.losses(), admin.AcceptedLosses{"price.fee"})
	require.ErrorContains(t, err, "has the variable DATABASE_URL")
	require.Contains(t, status.From(err).Details[status.DetailHint], "--accept price.fee,DATABASE_URL")
}
