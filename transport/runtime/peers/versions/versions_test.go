package versions_test

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/versions"
)

func TestChoice(t *testing.T) {
	t.Parallel()
	all := []string{"9.0.0", "10.0.0", "", "10.0.0-rc.1", "1.2.9", "1.10.0", "latest", "10.0.0"}
	for text, want := range map[string][]int{
		"": {0, 1, 2, 3, 4, 5, 6, 7}, "latest": {1, 7}, "9.0.0": {0}, "^1.2": {4, 5}, "<2": {4, 5}, "^3": nil, "10.0.0-rc.1": {3},
	} {
		c, err := versions.Parse(text)
		require.NoError(t, err, text)
		require.Equal(t, want, c.Select(all), text)
	}
	for _, text := range []string{"newest", "^", "1.2.3.4", "v"} {
		_, err := versions.Parse(text)
		require.ErrorContains(t, err, "such as ^1.2", text)
	}
}

func TestVersionsAsPeopleWriteThem(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"1.2.3-rc.1+b": "1.2.3-rc.1+b", "v1.2": "1.2.0", "1.2": "1.2.0", "v2": "2.0.0", "2026.01.05": "2026.1.5", "v1.2-rc1": "1.2.0-rc1",
		"": "", "v": "", "latest": "", "1234567": "", "2026-01-05": "", "1.2.3.4": "", "1.x": "", "1.2-01": "",
	} {
		got, ok := versions.Canonical(text)
		require.Equal(t, want != "", ok, text)
		require.Equal(t, cmp.Or(want, text), got)
	}
	all := []string{"v1.2", "1.2.0", "v1.10", "2026.01.05", "2026.1.10", "1234567"}
	for text, want := range map[string][]int{"Latest": {4}, "v1.2": {0, 1}, "^1": {0, 1, 2}, "2026.01.05": {3}, ">=2026.01.06": {4}} {
		c, err := versions.Parse(text)
		require.NoError(t, err, text)
		require.Equal(t, want, c.Select(all), text)
	}
}

func FuzzChoice(f *testing.F) {
	for _, text := range []string{"", "latest", "^1.2", ">=1 <2 || 3.x", "1.2.0-rc.1+b"} {
		f.Add(text, "1.2.3")
	}
	f.Fuzz(func(t *testing.T, text, version string) {
		once, _ := versions.Canonical(version)
		twice, _ := versions.Canonical(once)
		require.Equal(t, once, twice)
		c, err := versions.Parse(text)
		if err != nil {
			return
		}
		require.LessOrEqual(t, len(c.Select([]string{version, "1.0.0"})), 2)
	})
}
