package dev

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

func TestSplitBanner(t *testing.T) {
	t.Parallel()
	var printed []string
	b := newSplitBanner([]string{"note", "gateway"}, func(text string) { printed = append(printed, text) })
	require.True(t, b.take("gateway", admin.NodeBannerPrefix+`{"title":"shop 1.0","modules":["gateway"],"admin_url":"http://127.0.0.1:9090",
		"rows":[["API","http://127.0.0.1:8080"],["Console","http://127.0.0.1:9090/console/"]]}`))
	require.False(t, b.take("note", "12:00:00 WRN check the configuration"))
	require.False(t, b.take("note", admin.NodeBannerPrefix+"{"))
	require.Empty(t, printed, "a node is missing")

	require.True(t, b.take("note", admin.NodeBannerPrefix+`{"title":"shop 1.0","modules":["note"],"databases":["SQLite"],
		"admin_url":"http://127.0.0.1:4001","rows":[["Console","http://127.0.0.1:4001/console/"]]}`))
	require.Equal(t, []string{`
  shop 1.0  ready on 2 nodes

  API       http://127.0.0.1:8080
  Console   http://127.0.0.1:9090/console/

  NODE      MODULES   DATA     ADMIN
  note      note      SQLite   http://127.0.0.1:4001
  gateway   gateway   -        http://127.0.0.1:9090

  Ctrl-C stops.
`}, printed)
}
