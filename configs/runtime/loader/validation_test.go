package loader_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/configs/runtime/loader"
)

func TestOneOfCorrectsCase(t *testing.T) {
	l, _, err := loadFleet(t, "log: {level: INFO}", "HOLON_LOG_FORMAT=Json")
	require.NoError(t, err)
	require.Equal(t, []string{"info", "json"}, []string{l.Config.Log.Level, l.Config.Log.Format})
	require.Equal(t, "file holon.yaml:1:14", findEntry(t, l, "log.level").Source)
}

// failingSection is a section whose Validate returns a given error.
type failingSection struct {
	A   int `yaml:"a" help:"h"`
	err error
}

func (n *failingSection) Validate() error { return n.err }

func TestValidateErrorsOfASection(t *testing.T) {
	for _, row := range []struct {
		name string
		err  error
		want []string
	}{
		{"none", nil, nil},
		{"a key", configs.Invalid("a", "must be %s", "even"), []string{"s.a must be even"}},
		{"a wrapped key", fmt.Errorf("w: %w", configs.Invalid("a", "is odd")), []string{"s.a is odd"}},
		{"a key that is not there", configs.Invalid("b", "is odd"), []string{"s.b is odd"}},
		{"the whole", errors.New("does not fit"), []string{"s: does not fit"}},
		{"several", errors.Join(errors.New("x"), errors.Join(configs.Invalid("a", "y"), nil)), []string{"s: x", "s.a y"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			_, err := loader.Load(loader.Sources{File: "none"}, nil,
				loader.Section{Key: "s", Into: &failingSection{err: row.err}})
			var got []string
			for _, e := range configErrors(t, err) {
				got = append(got, e.Message)
				require.Equal(t, "default", e.Origin.String())
			}
			require.Equal(t, row.want, got)
		})
	}
}

// After a mistyped key, validation errors about unintended values would mislead.
func TestParseErrorsSkipValidation(t *testing.T) {
	s := testSources(t)
	writeFile(t, s.Dir, "holon.yaml", "shop: {shelfs: 3, shelves: 0}\n")
	_, err := loader.Load(s, modules(), loader.Section{Key: "shop", Into: newShop()})
	require.Len(t, configErrors(t, err), 1)
	require.ErrorContains(t, err, `unknown key "shelfs"`)
}
