package loader_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

// An invalid section is a bug in the program, so Load returns a plain error and no Loaded.
func TestInvalidSections(t *testing.T) {
	type one struct {
		A string `yaml:"a" help:"h"`
	}
	for _, row := range []struct {
		want     string
		sections []loader.Section
	}{
		{`configs: section "http": the name is taken`, []loader.Section{{Key: "http", Into: &one{}}}},
		{`configs: section "name": the name is taken`, []loader.Section{{Key: "name", Into: &one{}}}},
		{`configs: section "s": the name is taken`, []loader.Section{{Key: "s", Into: &one{}}, {Key: "s", Into: &one{}}}},
		{`configs: section "My-Shop": a name is lower-case letters, digits, dashes and underscores`,
			[]loader.Section{{Key: "My-Shop", Into: &one{}}}},
		{`configs: section "s": Into is loader_test.one, want a pointer to a struct`,
			[]loader.Section{{Key: "s", Into: one{}}}},
		{`configs: section "s": Into is *loader_test.one, want a pointer to a struct`,
			[]loader.Section{{Key: "s", Into: (*one)(nil)}}},
		{`configs: section "s": Into is <nil>, want a pointer to a struct`, []loader.Section{{Key: "s"}}},
		{`configs: s.a: the field has no help tag`, []loader.Section{{Key: "s", Into: &struct {
			A string `yaml:"a"`
		}{}}}},
		{`configs: s.a: a setting cannot be a map[string]int`, []loader.Section{{Key: "s", Into: &struct {
			A map[string]int `yaml:"a" help:"h"`
		}{}}}},
		{`configs: s: field A: the yaml tag must be lower-case letters, digits and underscores`,
			[]loader.Section{{Key: "s", Into: &struct{ A string }{}}}},
		{`configs: s.a: two fields have this name`, []loader.Section{{Key: "s", Into: &struct {
			A string `yaml:"a" help:"h"`
			B string `yaml:"a" help:"h"`
		}{}}}},
		{`configs: s.b_c and s_b.c would both be HOLON_S_B_C: rename one of them`, []loader.Section{
			{Key: "s", Into: &struct {
				A string `yaml:"b_c" help:"h"`
			}{}},
			{Key: "s_b", Into: &struct {
				A string `yaml:"c" help:"h"`
			}{}},
		}},
	} {
		t.Run(row.want, func(t *testing.T) {
			l, err := loader.Load(loader.Sources{File: "none"}, nil, row.sections...)
			require.EqualError(t, err, row.want)
			require.Nil(t, l)
		})
	}
}

func TestSectionWithADash(t *testing.T) {
	type cards struct {
		Limit  int    `yaml:"limit" help:"h"`
		Issuer string `yaml:"issuer" help:"h"`
	}
	file := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(file, []byte("gift-card:\n  issuer: shop\n"), 0o600))
	sources := loader.Sources{File: file, Env: []string{"HOLON_GIFT_CARD_LIMIT=5"}}
	var got cards
	_, err := loader.Load(sources, []string{"gift-card"}, loader.Section{Key: "gift-card", Into: &got})
	require.NoError(t, err)
	require.Equal(t, cards{Limit: 5, Issuer: "shop"}, got)

	_, err = loader.Load(sources, nil, loader.Section{Key: "gift-card", Into: &cards{}}, loader.Section{Key: "gift_card", Into: &cards{}})
	require.EqualError(t, err, "configs: gift-card.issuer and gift_card.issuer would both be HOLON_GIFT_CARD_ISSUER: rename one of them")
}

func TestModuleCalledBackupKeepsItsSection(t *testing.T) {
	var own struct {
		To string `yaml:"to" help:"h"`
	}
	loaded, err := loader.Load(loader.Sources{File: "none", Env: []string{"HOLON_BACKUP_TO=tape"}}, []string{"backup"}, loader.Section{Key: "backup", Into: &own})
	require.NoError(t, err)
	require.Equal(t, "tape", own.To)
	require.Empty(t, loaded.Config.Backup.To)
}

func TestPathsThatAShellWouldExpand(t *testing.T) {
	for text, warns := range map[string]bool{
		"data: {dir: ~/x}": true, "data:\n  dir: ${DATA}/x": true, "ca_file: /etc/$APP/ca.pem": true, "bundle: ~ada/b": true,
		"data: {dir: ./~/x}": false, "data: {dir: /mnt/c$/x}": false, "fleet: {harbour: ~/x}": false,
	} {
		l, _, err := loadFleet(t, text)
		require.NoError(t, err, text)
		require.Equal(t, warns, strings.Contains(strings.Join(l.Warnings, "\n"), "are not expanded"), text)
	}
}
