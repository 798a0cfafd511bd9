package tools

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func TestManPages(t *testing.T) {
	t.Parallel()
	shop := &cobra.Command{Use: "shop", Short: "sell things", Version: "1.2.3"}
	sell := &cobra.Command{
		Use: "sell-off ITEM", Short: "sell an item's rest", Run: func(*cobra.Command, []string) {},
		Long:    "sell-off ends what `shop ls` shows.\n.5 is half; C:\\ is a disk.",
		Example: "  shop sell-off 'old ~ hat' --for 2",
	}
	sell.Flags().IntP("for", "f", 3, "the `price`, in EUR")
	hidden := &cobra.Command{Use: "steal", Hidden: true, Run: sell.Run}
	shop.AddCommand(sell, hidden)

	dir := filepath.Join(t.TempDir(), "not", "there yet")
	require.NoError(t, writeManPages(shop, dir))
	pages, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Equal(t, []string{filepath.Join(dir, "shop-sell-off.1"), filepath.Join(dir, "shop.1")}, pages)

	require.Equal(t, `.TH SHOP 1 "" "shop 1.2.3"
.SH NAME
shop \- sell things
.SH SYNOPSIS
.B shop [flags]
.br
.B shop COMMAND
.SH COMMANDS
.TP
.B shop\-sell\-off(1)
sell an item\(aqs rest
.SH OPTIONS
.TP
.B \-h, \-\-help[=true|false]
help for shop
.TP
.B \-v, \-\-version[=true|false]
version for shop
`, readFile(t, pages[1]))
	require.Equal(t, `.TH SHOP-SELL-OFF 1 "" "shop 1.2.3"
.SH NAME
shop\-sell\-off \- sell an item\(aqs rest
.SH SYNOPSIS
.B shop sell\-off ITEM [flags]
.SH DESCRIPTION
sell\-off ends what \(gashop ls\(ga shows.
\&.5 is half; C:\e is a disk.
.SH OPTIONS
.TP
.B \-f, \-\-for price
the price, in EUR (default 3)
.TP
.B \-h, \-\-help[=true|false]
help for sell\-off
.SH EXAMPLES
.EX
  shop sell\-off \(aqold \(ti hat\(aq \-\-for 2
.EE
.SH SEE ALSO
.BR shop (1)
`, readFile(t, pages[0]))
}

func TestManPagesErrorNamesThePath(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.ErrorContains(t, writeManPages(&cobra.Command{Use: "shop"}, file), file)
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}
