package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/configs"
)

func TestOutletOfTheConfigurationPage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "configuration.md"))
	require.NoError(t, err)
	example := regexp.MustCompile("(?s)```yaml\n(outlets:.*?)```").FindSubmatch(page)
	require.NotNil(t, example)
	file := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(file, example[1], 0o600))
	s, err := settings.LoadFrom(program.Program{Modules: four(), Brokers: brokers()}, configs.Sources{File: file})
	require.NoError(t, err)
	require.Len(t, s.Outlets, 1)
}

// A program that lacks a built-in kind names the package to import.
func TestEveryBuiltInKindHasItsHint(t *testing.T) {
	t.Parallel()
	for i, kind := range brokers() {
		others := append(brokers()[:i], brokers()[i+1:]...)
		sources := configs.Sources{File: "none", Env: []string{"HOLON_OUTLETS_A_" + strings.ToUpper(kind.Name) + "_URL=x"}}
		_, err := settings.LoadFrom(program.Program{Modules: four(), Brokers: others}, sources)
		require.ErrorContains(t, err, "holon/modules/broker/"+kind.Name)
	}
}
