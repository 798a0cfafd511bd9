package causes

import (
	"bytes"
	"io"
	"log"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestErrorThatNobodyTakesIsLoggedOnce(t *testing.T) {
	var out bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&out) // the default logger of slog writes there
	synctest.Test(t, func(t *testing.T) {
		taken := Keep(io.EOF)
		left := Keep(io.ErrClosedPipe)
		require.Equal(t, left, Keep(io.ErrClosedPipe))
		require.ErrorIs(t, Take(taken), io.EOF)
		require.NoError(t, Take("an ID of another process"))

		synctest.Sleep(keepTime)
		require.Equal(t, 1, strings.Count(out.String(), "\n"))
		require.Contains(t, out.String(), `request failed err="io: read/write on closed pipe" error_id=`+left)
		require.Empty(t, byID)
		require.Empty(t, byError)
	})
}
