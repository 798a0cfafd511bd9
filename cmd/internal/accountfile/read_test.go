package accountfile

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"holon/modules/user"
)

const (
	bcryptHash = "$2b$10$SECRETSECRETSECRETSECRETSECRETSECRETSECRETSECRETSECRE"
	argon2Hash = "$argon2id$v=19$m=65536,t=3,p=4$SECRET$SECRET"
)

// read reads a file one byte at a time, so that each line break and character also spans two reads.
func read(file string) ([]Row, []string, error) { return readWith(nil, file) }

func readWith(columns map[string]string, file string) (rows []Row, notices []string, err error) {
	err = ReadText(strings.NewReader(file), nil, func(text io.Reader) error {
		return Read(iotest.OneByteReader(text), columns, func(notice string) { notices = append(notices, notice) }, func(row Row) error {
			rows = append(rows, row)
			return nil
		})
	})
	return rows, notices, err
}

// readCell reads a CSV file whose only row has an address and one more cell.
func readCell(t *testing.T, column, value string) Row {
	t.Helper()
	rows, _, err := read("email," + column + "\na@example.com,\"" + strings.ReplaceAll(value, `"`, `""`) + `"`)
	require.NoError(t, err)
	require.Len(t, rows, 1)
	return rows[0]
}

func TestFormats(t *testing.T) {
	t.Parallel()
	const plain = "id,email,name,roles\n12345678901234567890,jose@example.com,José,\n"
	const object = `{"id":12345678901234567890,"email":"jose@example.com","name":"José"}`
	var zipped strings.Builder
	z := gzip.NewWriter(&zipped)
	_, err := z.Write([]byte(plain))
	require.NoError(t, cmp.Or(err, z.Close()))
	utf16 := func(order unicode.Endianness) string {
		text, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(plain)
		require.NoError(t, err)
		return text
	}
	for name, tc := range map[string]struct {
		file string
		line int
	}{
		"plain":            {plain, 2},
		"UTF-8 BOM":        {"\ufeff" + plain, 2},
		"UTF-16LE":         {utf16(unicode.LittleEndian), 2},
		"UTF-16BE":         {utf16(unicode.BigEndian), 2},
		"CRLF":             {strings.ReplaceAll(plain, "\n", "\r\n"), 2},
		"CR":               {strings.ReplaceAll(plain, "\n", "\r"), 2},
		"sep line":         {"sep=;\n" + strings.ReplaceAll(plain, ",", ";"), 3},
		"bars and spaces":  {strings.ReplaceAll(plain, ",", " | "), 2},
		"tabs":             {"id\troles\temail\tname\n12345678901234567890\t\tjose@example.com\tJosé", 2},
		"title":            {"[Shop] \"Accounts\",,\n\n" + plain, 4},
		"empty rows":       {strings.ReplaceAll(plain, "\n", ",,\n\n,,,\n"), 4},
		"short row":        {strings.TrimSuffix(plain, ",\n"), 2},
		"aliases and NULL": {"User ID,E-Mail,first_name,lastName,ROLE\n12345678901234567890,jose@example.com,José,NULL,\\N", 2},
		"Supabase":         {"id,email,name,EMAIL_CONFIRMED_AT,Confirmed At\n12345678901234567890,jose@example.com,José,,2024-01-02", 2},
		"gzip":             {zipped.String(), 2},
		"array":            {"[" + object + "]\n[]", 1},
		"list of users":    {`{"realm":"shop","users":[` + object + `],"clients":[{}]}`, 1},
		"indented object":  {"{\r\n" + object[1:], 1},
		"MongoDB":          {`{"_id":{"$oid":"12345678901234567890"},"alt_id":null,"users":[],"email":"jose@example.com","name":"José"}`, 1},
		"JSON Lines":       {"\ufeff\n" + `{"uid":12345678901234567890,"email":"jose@example.com","displayName":"Jos\u00e9","roles":[],"created":null}` + "\r\n\n", 2},
	} {
		rows, _, err := read(tc.file)
		require.NoError(t, err, name)
		require.Equal(t, []Row{{Line: tc.line, Account: user.ImportedAccount{ID: "12345678901234567890", Email: "jose@example.com", Name: "José"}}}, rows, name)
	}
}

func TestValues(t *testing.T) {
	t.Parallel()
	at := time.Date(2024, 1, 2, 15, 4, 0, 0, time.UTC)
	for _, tc := range []struct {
		column string
		values []string
		want   user.ImportedAccount
	}{
		{"verified", []string{"TRUE", "t", "1", "Yes", "WAHR", "2024-01-02 15:04:00"}, user.ImportedAccount{EmailVerified: true}},
		{"confirmed_at", []string{"FALSE", "f", "0", "no", "", "NULL"}, user.ImportedAccount{}},
		{"roles", []string{"a,b-c", "a; b-c", "a|b-c", "a b-c", `["a", "b-c"]`, "{a,b-c}"}, user.ImportedAccount{Roles: []string{"a", "b-c"}}},
		{"password", []string{bcryptHash, "{bcrypt}" + bcryptHash, "bcrypt$" + bcryptHash}, user.ImportedAccount{PasswordHash: bcryptHash}},
		{"passwordHash", []string{argon2Hash, "{argon2}" + argon2Hash, "argon2" + argon2Hash}, user.ImportedAccount{PasswordHash: argon2Hash}},
		{"password", []string{"bcrypt_sha256$" + bcryptHash}, user.ImportedAccount{PasswordHash: "bcrypt_sha256$" + bcryptHash}},
		{"name", []string{"A\tB"}, user.ImportedAccount{Name: "A B"}},
		{"locked_at", []string{"2024-01-02 15:04:00"}, user.ImportedAccount{Suspended: true}},
		{"deleted_at", []string{"2024-01-02 15:04:00"}, user.ImportedAccount{Suspended: true}},
		{"isBanned", []string{"", "f", "0000-00-00 00:00:00"}, user.ImportedAccount{}},
		{"is_active", []string{"0", ""}, user.ImportedAccount{Suspended: true}},
		{"banned_until", []string{"2999-01-02", "infinity"}, user.ImportedAccount{Suspended: true}},
		{"banned_until", []string{"2024-01-02", ""}, user.ImportedAccount{}},
		{"fields", []string{`{"role":"admin"}`}, user.ImportedAccount{}},
		{"status", []string{"Banned", "inactive"}, user.ImportedAccount{Suspended: true}},
		{"state", []string{"active", "Ohio", ""}, user.ImportedAccount{}},
		{"name", []string{"Null"}, user.ImportedAccount{Name: "Null"}},
		{"created", []string{"2024-01-02", "2024/1/2", "02.01.2024", "2 Jan 2024", "January 2, 2024"}, user.ImportedAccount{CreatedAt: at.Truncate(24 * time.Hour)}},
		{"created", []string{"2024-01-02 15:04:00.25+00", "1704207840250", "1704207840.25"}, user.ImportedAccount{CreatedAt: at.Add(time.Second / 4)}},
		{"date_joined", []string{
			"2024-01-02T15:04:00Z", "2024-01-02T16:04:00+01:00", "2024-01-02 15:04", "2024-01-02 17:04:00+02", "2024-01-02 15:04:00 UTC",
			"2024-01-02 10:04:00 -0500", "2024-01-02 16:04:00 +0100 CET", "2024-01-02 3:04 PM", "Tue, 02 Jan 2024 15:04:00 GMT", "1704207840",
		}, user.ImportedAccount{CreatedAt: at}},
	} {
		tc.want.Email = "a@example.com"
		for _, value := range tc.values {
			require.Equal(t, Row{Line: 2, Account: tc.want}, readCell(t, tc.column, value), value)
		}
	}
}

func TestUnclearTimesAreBadRows(t *testing.T) {
	t.Parallel()
	for _, value := range []string{
		"01/02/2024", "13/02/2024", "01-02-03", "45293", "45293.5", "20240102", "202401021504", "1.70421E+12",
		"2024-01-02 15:04:00 EST", "0000-00-00 00:00:00", "9999-12-31", "2024-02-30", "maybe",
	} {
		for _, column := range []string{"created_at", "email_verified"} {
			require.Regexp(t, fmt.Sprintf(`^%s .*"\Q%s\E" .*write the year first`, column, value), readCell(t, column, value).Err)
		}
	}
}

// Each file has one bad row, and then a good row that must still be read.
func TestBadRows(t *testing.T) {
	t.Parallel()
	const header = "id,email,password,name,created\n"
	for _, tc := range []struct {
		start string
		line  int
		want  string
	}{
		{header + "1,a@x," + argon2Hash + ",Ada,2024-01-02", 2, "put the hash in double quotes"},
		{header + "1,a@x," + argon2Hash + ",,", 2, "put the hash in double quotes"},
		{header + "1,a@x,,Lovelace, Ada,2024-01-02", 2, "has 6 cells, but the header has 5"},
		{header + "1,a@x,," + bcryptHash, 2, "name holds a password hash"},
		{header + "1,a@x,,,scrypt$1$SECRET", 2, "(hidden)"},
		{header + `1,a@x,,Ada "the first`, 2, "a quote is misplaced"},
		{header + "1,a@x,,\"Ada\n2,b@x,,\"Bob", 2, "skipped to the end of line 3"},
		{header + "1,a@x,,\"two\r\n\r\n\"\"lines\"\"\"\n2,A@X", 5, "line 2 has the same email"},
		{header + "1,a@x\n,b@x\n1,c@x", 4, "line 2 has the same id"},
		{`{"email":"a@x","password":` + bcryptHash, 1, "not one JSON object"},
		{"id,email,pwd\n1,a@x," + bcryptHash, 2, `"pwd" holds a password hash`},
		{`{"email":"a@x","id":1,"uid":2}`, 1, `"id" and "uid" both mean id`},
	} {
		goodRow := "\n,z@x"
		if tc.start[0] == '{' {
			goodRow = "\n" + `{"email":"z@x"}`
		}
		rows, _, err := read(tc.start + goodRow)
		require.NoError(t, err)
		bad, good := rows[len(rows)-2], rows[len(rows)-1]
		require.ErrorContains(t, bad.Err, tc.want)
		require.NotContains(t, bad.Err.Error(), "SECRET")
		require.Equal(t, tc.line, bad.Line, tc.want)
		require.Equal(t, Row{Line: strings.Count(tc.start, "\n") + 2, Account: user.ImportedAccount{Email: "z@x"}}, good)
	}
}

func TestUnreadableFiles(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"":                                 "found no header",
		"1,a@x,email,SECRET\n":             "found no header",
		"email,confirmed_at,verified\na@x": `"confirmed_at" and "verified" both mean email_verified`,
		"PK\x03\x04":                       "unpack it",
	} {
		rows, notices, err := read(file)
		require.ErrorContains(t, err, want)
		require.Empty(t, rows)
		require.Empty(t, notices)
	}
}

func TestChosenColumns(t *testing.T) {
	t.Parallel()
	const file = "login,email,role,meta,deleted\na@x,b@x,boss,\"{\"\"gone\"\":true}\",0"
	rows, _, err := readWith(map[string]string{"login": "email", "role": Ignore, "meta.gone": "suspended"}, file)
	require.NoError(t, err)
	require.Equal(t, []Row{{Line: 2, Account: user.ImportedAccount{Email: "a@x", Suspended: true}}}, rows)
	for _, misspelt := range []string{"gone", "meta.gon"} {
		_, _, err = readWith(map[string]string{misspelt: "suspended"}, file)
		require.ErrorContains(t, err, "found no column")
	}
}

func TestIncompleteDocumentFails(t *testing.T) {
	t.Parallel()
	const file = "{\n" + `"realm":"shop","users":[{"email":"a@x"},{"email":"b@x"}],"more":1}`
	for length := 2; length < len(file); length++ {
		_, _, err := read(file[:length])
		require.ErrorContains(t, err, "incomplete", file[:length])
	}
}

func TestIncompleteLineIsNoRow(t *testing.T) {
	t.Parallel()
	for want, rest := range map[string]io.Reader{
		"line 2: disk failed":                   iotest.ErrReader(errors.New("disk failed")),
		"line 2: the line is longer than 1 MiB": strings.NewReader(strings.Repeat("m", maxRowBytes)),
	} {
		err := Read(io.MultiReader(strings.NewReader("email\na@example.co"), rest), nil, nil, func(Row) error { return errors.New("got a row") })
		require.ErrorContains(t, err, want)
	}
}

func TestIgnoredColumnsAreNamedOnce(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"email,pasword,\na@x,1,\nb@x,2,", `{"email":"a@x"}` + strings.Repeat("\n"+`{"pasword":1}`, 2)} {
		_, notices, err := read(file)
		require.NoError(t, err)
		require.Equal(t, []string{`ignoring the column "pasword"`}, notices)
	}
}

// FuzzRead checks that the lines increase, and that each good row can be sent to a node.
func FuzzRead(f *testing.F) {
	f.Add("sep=;\r\nid;E-Mail;name;hash;verified;roles;created\r\n1;a@x;\"José\n\";" + argon2Hash + ";t;{a,b};2024-01-02 15:04:05+01\r2;b@x")
	f.Add(`{"id":1,"email":"a@x","roles":["a"],"created":1704207840250,"hash":"` + bcryptHash + "\"}\n{")
	f.Add("\xff\xfem\x00a\x00i\x00l\x00\n\x00a\x00")
	f.Add(`{"users":[{"fields":{"email":"a@x"},"enabled":false,"credentials":[{"type":"password","secretData":"{\"salt\":\"a\"}"}]}]}`)
	f.Fuzz(func(t *testing.T, file string) {
		rows, _, _ := read(file)
		previous := 0
		for _, row := range rows {
			require.Greater(t, row.Line, previous)
			previous = row.Line
			a := row.Account
			_, err := json.Marshal(a)
			require.NoError(t, err)
			require.True(t, utf8.ValidString(fmt.Sprint(a)))
			require.NotRegexp(t, hashPart, cmp.Or(row.Err, io.EOF).Error()+" "+a.ID+" "+a.Email+" "+a.Name)
		}
	})
}
