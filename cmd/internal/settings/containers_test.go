package settings_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
)

// layoutByKey has the places of a file where a value can be.
var layoutByKey = map[string]string{
	"shop.source": "source: %q", "shop.mirrors": "mirrors: [a, %q]", "shop.feeds[1].url": "feeds: [{url: b}, {url: %q}]",
}

// containerChangesOf returns the changes for a file that has the value at key, next to a secret that a mounted file replaces.
func containerChangesOf(t *testing.T, key, value string) ([]settings.ContainerChange, error) {
	t.Helper()
	type feed struct {
		URL string `yaml:"url" help:"h"`
	}
	var shop struct {
		Source  string   `yaml:"source" help:"h"`
		Mirrors []string `yaml:"mirrors" help:"h"`
		Feeds   []feed   `yaml:"feeds" help:"h"`
		Token   string   `yaml:"token" help:"h" secret:"true"`
	}
	file := filepath.Join(t.TempDir(), "holon.yaml")
	text := "shop: {token: whsec_0123456789, " + fmt.Sprintf(layoutByKey[key], value) + "}"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	loaded, err := loader.Load(loader.Sources{File: file}, nil, loader.Section{Key: "shop", Into: &shop})
	require.NoError(t, err)
	return settings.ContainerChanges(loaded, loader.FromFile)
}

func TestPossibleSecretIsCopiedWithAWarning(t *testing.T) {
	t.Parallel()
	for _, value := range []string{
		"https://example.com/?sort_key=sesame", "https://example.com/?a=1&partition_key=sesame&page_token=2", "https://example.com/?monkey=sesame",
		"https://example.com/?key=sesame", "https://example.com/?auth=sesame", "https://example.com/sesame?show_password=false",
		"https://example.com/sesame?api_key={key}", "http://localhost/?sortKey=sesame", "ssh://sesame@example.com/shop.git",
		"sesame:1.25@sha256:4c0f", "sip:sesame@example.com:5060",
	} {
		for key := range layoutByKey {
			changes, err := containerChangesOf(t, key, value)
			require.NoError(t, err, value)
			kept := slices.DeleteFunc(changes, func(c settings.ContainerChange) bool { return c.IsOmitted })
			require.Len(t, kept, 1, value)
			require.Equal(t, key, kept[0].Key)
			require.Contains(t, kept[0].Explanation, "enters the image", value)
			require.NotContains(t, kept[0].Explanation, "sesame")
		}
	}
}

func TestCertainSecretIsRefused(t *testing.T) {
	t.Parallel()
	for _, value := range []string{
		"https://ada:sesame@example.com/", "https://:sesame@example.com/", "ada:sesame@db:3306/shop", "host=db password=sesame",
		"https://example.com/?password=sesame", "https://example.com/?sort_key=a&api_key=sesame", "https://example.com/?apiKey=sesame&sort_key=a",
		"https://example.com/?access_token=sesame", "https://example.com/?client_secret=sesame", "postgres://db/shop?sslpassword=sesame",
		"https://example.com/?X-Amz-Signature=sesame", "https://example.com/?sort_key=a?password=sesame", "https://example.com/?next=https://b.example/?api_key=sesame",
		"https://example.com/?page_token=eyJhbGc.eyJzdWI.sesame",
		"https://example.com/?key=whsec_sesame0123", "https://hlns1.sesameabcdef@example.com/", "ssh://git@example.com/?password=sesame",
	} {
		for key := range layoutByKey {
			_, err := containerChangesOf(t, key, value)
			require.ErrorContains(t, err, "must not enter an image", "%s: %s", key, value)
			require.NotContains(t, err.Error(), "sesame")
		}
	}
}
