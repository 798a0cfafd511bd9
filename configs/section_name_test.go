package configs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
)

func TestSectionWithADash(t *testing.T) {
	type cards struct {
		Limit  int    `yaml:"limit" help:"h"`
		Issuer string `yaml:"issuer" help:"h"`
	}
	file := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(file, []byte("gift-card:\n  issuer: shop\n"), 0o600))
	sources := configs.Sources{File: file, Env: []string{"HOLON_GIFT_CARD_LIMIT=5"}}
	var got cards
	_, err := configs.Load(sources, []string{"gift-card"}, configs.Section{Key: "gift-card", Into: &got})
	require.NoError(t, err)
	require.Equal(t, cards{Limit: 5, Issuer: "shop"}, got)

	_, err = configs.Load(sources, nil, configs.Section{Key: "gift-card", Into: &cards{}}, configs.Section{Key: "gift_card", Into: &cards{}})
	require.EqualError(t, err, "configs: gift-card.issuer and gift_card.issuer would both be HOLON_GIFT_CARD_ISSUER: rename one of them")
}

func TestModuleCalledBackupKeepsItsSection(t *testing.T) {
	var own struct {
		To string `yaml:"to" help:"h"`
	}
	loaded, err := configs.Load(configs.Sources{File: "none", Env: []string{"HOLON_BACKUP_TO=tape"}}, []string{"backup"}, configs.Section{Key: "backup", Into: &own})
	require.NoError(t, err)
	require.Equal(t, "tape", own.To)
	require.Empty(t, loaded.Config.Backup.To)
}
