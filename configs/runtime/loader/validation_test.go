package loader_test

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/configs/runtime/loader"
)

func TestAddress(t *testing.T) {
	for addr, want := range map[string]string{
		":8080": "", "127.0.0.1:0": "", "[::1]:65535": "", "[fe80::1%eth0]:1": "", "localhost:80": "",
		"a_b.c-d.example.:80": "",
		"":                    `a must be host:port, such as 127.0.0.1:8080 or :8080, not ""`,
		"8080":                `a must be host:port, such as 127.0.0.1:8080 or :8080, not "8080"`,
		"::1:80":              `a must be host:port, such as 127.0.0.1:8080 or :8080, not "::1:80"`,
		"http://localhost:1":  `a must be host:port, such as 127.0.0.1:8080 or :8080, not "http://localhost:1"`,
		"h:":                  `a must end in a port between 0 and 65535, not ""`,
		"h:http":              `a must end in a port between 0 and 65535, not "http"`,
		"h:-1":                `a must end in a port between 0 and 65535, not "-1"`,
		"h:65536":             `a must end in a port between 0 and 65535, not "65536"`,
		"127.0.0.1.5:80":      `a must begin with an IP address or a host name, not "127.0.0.1.5"`,
		"-h:80":               `a must begin with an IP address or a host name, not "-h"`,
		"h..x:80":             `a must begin with an IP address or a host name, not "h..x"`,
	} {
		t.Run(addr, func(t *testing.T) {
			if want == "" {
				require.NoError(t, configs.Address("a", addr))
				return
			}
			require.EqualError(t, configs.Address("a", addr), want)
		})
	}
}

func TestBetween(t *testing.T) {
	require.NoError(t, configs.Between("n", 1, 1, 3))
	require.NoError(t, configs.Between("n", 3, 1, 3))
	require.EqualError(t, configs.Between("n", 4, 1, 3), "n must be between 1 and 3, not 4")
	require.EqualError(t, configs.Between("n", math.NaN(), 0, 1), "n must be between 0 and 1, not NaN")
	require.EqualError(t, configs.Between("d", 3*time.Hour, time.Minute, time.Hour), "d must be between 1m and 1h, not 3h")
	require.EqualError(t, configs.Between("b", 0, configs.KiB, configs.GiB), "b must be between 1KiB and 1GiB, not 0")
}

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
