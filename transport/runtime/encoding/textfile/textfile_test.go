package textfile_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"holon/transport/runtime/encoding/textfile"
)

func save(t *testing.T, e encoding.Encoding, text string) string {
	t.Helper()
	file, err := e.NewEncoder().String(text)
	require.NoError(t, err)
	return file
}

// readers returns the file in large pieces, and one byte at a time.
func readers(file string) []io.Reader {
	return []io.Reader{strings.NewReader(file), iotest.OneByteReader(strings.NewReader(file))}
}

func TestAcceptedEncodings(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("Иван 𝄞\r\n", 2000)
	for name, c := range map[string]struct {
		saved, named encoding.Encoding
		text         string
	}{
		"empty":                    {unicode.UTF8, nil, ""},
		"UTF-8":                    {unicode.UTF8, nil, long + "\uFFFD"},
		"UTF-8 with a mark":        {unicode.UTF8BOM, nil, long},
		"UTF-16LE":                 {unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), nil, long},
		"UTF-16BE":                 {unicode.UTF16(unicode.BigEndian, unicode.UseBOM), nil, long},
		"a named code page":        {charmap.Windows1251, charmap.Windows1251, "яИван"},
		"a mark overrides a name":  {unicode.UTF8BOM, charmap.Windows1251, "Иван"},
		"named UTF-16 has no mark": {unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), long},
	} {
		for _, in := range readers(save(t, c.saved, c.text)) {
			text, err := io.ReadAll(textfile.NewReader(in, c.named))
			require.NoError(t, err, name)
			require.Equal(t, c.text, string(text), name)
		}
	}
}

func TestRefusalNamesTheLine(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		file  string
		named encoding.Encoding
		line  int
	}{
		"Windows-1251":          {save(t, charmap.Windows1251, "name\r\nИван\r\n"), nil, 2},
		"Mac Roman":             {save(t, charmap.Macintosh, "a\r\rJosé\r"), nil, 3},
		"late in a long file":   {strings.Repeat("é\r\n", 9000) + "\xe9\n", nil, 9001},
		"after UTF-8's mark":    {"\ufeffa\n\xe9\n", nil, 2},
		"cut in a character":    {"a\n\xc3", nil, 2},
		"UTF-16 without a mark": {"a\x00\n\x00", nil, 1},
		"cut UTF-16":            {"\xff\xfea\x00\n\x00b", nil, 2},
		"half a surrogate pair": {"\xfe\xff\xd8\x34\x00a", nil, 1},
		"UTF-32":                {save(t, utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), "a"), nil, 1},
		"not the named one":     {"a\n\x81\n", japanese.ShiftJIS, 2},
	} {
		for _, in := range readers(c.file) {
			_, err := io.ReadAll(textfile.NewReader(in, c.named))
			require.Equal(t, &textfile.EncodingError{Line: c.line}, err, name)
		}
	}
}
