package sqltrace

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWithoutLiterals(t *testing.T) {
	t.Parallel()
	require.Equal(t, `UPDATE "t1" SET a = ?, b = ?, c = ?, d = ?.? WHERE e = $1 AND f = ?2`,
		WithoutLiterals("-- name: Save\nUPDATE \"t1\"\n\tSET a = 'it''s', b = E'\\'', c = $x$ y $x$, /* 'z' */ d = 4.5 WHERE e = $1 AND f = ?2"))
}
