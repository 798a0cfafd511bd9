package formats_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/formats"
)

type testFile struct {
	formats.Mark
	Names []string `json:"names"`
}

func TestDecode(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`{"names":["a"]}`, `{"format":1,"release":"0.1.0","names":["a"],"later":1}`} {
		var n testFile
		require.NoError(t, formats.Decode("x.json", []byte(text), 1, &n))
		require.Equal(t, []string{"a"}, n.Names)
	}
}

func TestHigherFormatIsRefused(t *testing.T) {
	t.Parallel()
	n := testFile{Names: []string{"as it was"}}
	err := formats.Decode("x.json", []byte(`{"format":2,"release":"0.3.0","names":{"a":1}}`), 1, &n)
	newer, ok := errors.AsType[*formats.NewerError](err)
	require.True(t, ok, err)
	require.Equal(t, formats.NewerError{What: "x.json", Format: 2, Known: 1, Release: "0.3.0"}, *newer)
	require.EqualError(t, err, "x.json has format 2, written by release 0.3.0, and this release reads formats up to 1")
	require.Equal(t, []string{"as it was"}, n.Names)
	require.ErrorContains(t, formats.Mark{Format: 2}.Check("y", 1), "written by a later release")
}

func TestNoJSON(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "[]", `{"format":"2"}`, `{"names":1}`} {
		require.Error(t, formats.Decode("x.json", []byte(text), 1, &testFile{}), text)
	}
}
