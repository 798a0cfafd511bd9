package accounts

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
)

// importToFakeNode imports a file into a node that has the limits of the admin port. The node refuses the address "refused", and fails
// the batch that has the address "fail". It refuses the address "echo" with the account's name as the reason.
func importToFakeNode(t *testing.T, file string) (stdout, stderr string, err error) {
	t.Helper()
	return importInEncoding(t, strings.NewReader(file), nil)
}

// importInEncoding is like importToFakeNode, with --encoding.
func importInEncoding(t *testing.T, file io.Reader, named encoding.Encoding) (stdout, stderr string, err error) {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request user.ImportRequest
		if json.NewDecoder(r.Body).Decode(&request) != nil || r.ContentLength > 64<<10 || len(request.Accounts) > user.MaxImport {
			http.Error(w, "too large", http.StatusBadRequest)
			return
		}
		reply := user.ImportReply{Refused: map[int]string{}}
		for i, account := range request.Accounts {
			switch account.Email {
			case "fail":
				http.Error(w, "disk full", http.StatusInternalServerError)
				return
			case "refused":
				reply.Refused[i] = "not an address"
			case "echo":
				reply.Refused[i] = account.Name
			default:
				reply.Created++
			}
		}
		_ = json.NewEncoder(w).Encode(reply)
	}))
	defer node.Close()
	var out, errOut strings.Builder
	im := accountImport{
		fileName: "f.csv", node: admin.Client{AdminAddr: node.Listener.Addr().String()}, stderr: &errOut, encoding: named,
		progress: cmdutil.NewProgressPrinter(program.CommandEnvironment{}, &out, 2),
	}
	err = im.run(t.Context(), file)
	return out.String(), errOut.String(), err
}

func csvOfAccounts(count int, name string) string {
	var file strings.Builder
	file.WriteString("email,name\n")
	for i := range count {
		fmt.Fprintf(&file, "%d@example.com,%s\n", i, name)
	}
	return file.String()
}

func TestImportKeepsBatchesWithinLimits(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", strings.Repeat("<", 100)} { // JSON needs six bytes for each "<"
		stdout, _, err := importToFakeNode(t, csvOfAccounts(1200, name))
		require.NoError(t, err)
		require.Regexp(t, `^(so far: .*\n)+1200 accounts: .*\n1200 created, 0 existed already, 0 bad rows\n$`, stdout)
	}
}

func TestImportNamesBadRowsInOrder(t *testing.T) {
	t.Parallel()
	_, stderr, err := importToFakeNode(t, "email,name\na@x\nA@x\nrefused\nb@x,"+strings.Repeat("n", 64<<10)+"\nc@x\n")
	require.Regexp(t, `^f.csv:3: line 2 has .*\nf.csv:4: not an address\nf.csv:5: the account has \d+ bytes.*\n$`, stderr)
	require.Equal(t, &exit.Error{Code: exit.Failed, Text: "2 created, 0 existed already, 3 bad rows"}, err)
}

func TestImportCountsTheRowsThatAQuoteSwallows(t *testing.T) {
	t.Parallel()
	_, _, err := importToFakeNode(t, strings.Replace(csvOfAccounts(1002, "Ada"), "1@example.com,", `1@example.com,"`, 1))
	require.Equal(t, &exit.Error{Code: exit.Failed, Text: "1 created, 0 existed already, 1001 bad rows"}, err)
}

func TestImportSaysWhereItStopped(t *testing.T) {
	t.Parallel()
	_, _, err := importToFakeNode(t, csvOfAccounts(user.MaxImport+10, "")+"fail\n")
	message, _ := exit.MessageAndCode(err)
	require.Regexp(t, `(?s)f.csv is done only before line 502 \(500 created.*repeat the command`, message)
}

func TestImportGuessesNoCodePage(t *testing.T) {
	t.Parallel()
	file := csvOfAccounts(2*user.MaxImport, "Ada") + "echo,\xc8\xe2\xe0\xed\n"
	for name, open := range map[string]func() io.Reader{
		"file": func() io.Reader { return strings.NewReader(file) },
		"pipe": func() io.Reader { return io.MultiReader(strings.NewReader(file)) },
	} {
		stdout, _, err := importInEncoding(t, open(), nil)
		message, _ := exit.MessageAndCode(err)
		require.Regexp(t, `(?s)f.csv:1002: the line is not text in UTF-8, so nothing was imported.*--encoding`, message, name)
		require.Empty(t, stdout, name)

		_, stderr, err := importInEncoding(t, open(), charmap.Windows1251)
		require.Equal(t, "f.csv:1002: Иван\n", stderr, name)
		require.Equal(t, &exit.Error{Code: exit.Failed, Text: "1000 created, 0 existed already, 1 bad row"}, err, name)
	}
}

func TestPasswordAsWindowsSavesIt(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"\ufeffpé\r\n", "\xff\xfep\x00\xe9\x00\r\x00\n\x00"} {
		password, err := readPassword(new(cobra.Command), strings.NewReader(file), "")
		require.NoError(t, err)
		require.Equal(t, "pé", password)
	}
	_, err := readPassword(new(cobra.Command), strings.NewReader("p\xe9"), "")
	require.ErrorContains(t, err, "not UTF-8")
}
