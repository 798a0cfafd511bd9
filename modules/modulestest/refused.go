package modulestest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/status"
)

// Refused fails the test unless err has this code and, if name is not empty, this name (see status.Error.Name). It returns the error as the
// caller saw it.
func Refused(t *testing.T, err error, code status.Code, name string) *status.Error {
	t.Helper()
	require.Error(t, err)
	e := status.From(err)
	require.Equal(t, code.String(), e.Code.String(), "%v", e)
	if name != "" {
		require.Equal(t, name, e.Name())
	}
	require.NotEmpty(t, e.Message, "a failure says something to a person")
	return e
}
