package accounts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"

	"holon/cmd/internal/accountfile"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
	"holon/transport/runtime/encoding/textfile"
)

const (
	// maxBatchBytes is the admin port's limit for a request body, less the JSON around the accounts.
	maxBatchBytes = 64<<10 - len(`{"accounts":[],"dry_run":true,"drop_unsupported_hashes":true}`+"\n")
	// batchesPerStatusLine gives a pipe or a log file one line of progress for about 10,000 accounts.
	batchesPerStatusLine = 30
)

const userImportHelp = `import creates accounts from a CSV, JSON or JSON Lines file, or from standard input if FILE is -. It reads the exports of Supabase, Auth0, Clerk, Keycloak and Django as they are. It sends no mail. It names each bad row, imports the other rows, and then exits with code 1.

You can repeat an import. That completes the accounts that nobody has used or changed, and changes no others.

Only the field email is required. Usual column names such as user_id, encrypted_password and banned_until work too, and --column maps any other. Start with --dry-run, which also names the columns that are ignored.

  id              letters, digits, - and _; by default a new ID
  email           the address
  name            or first_name and last_name
  password_hash   bcrypt, Argon2 or PBKDF2; without it, the owner resets the password
  email_verified  true, false, or the time of the verification
  suspended       true, false, or the time of the suspension; or active, or suspended_until
  roles           separated by commas, semicolons or spaces
  created_at      2024-12-31, 2024-12-31 23:59:00 (UTC), RFC 3339 or Unix time`

func newUserImportCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	im := accountImport{fileName: "stdin"}
	c := &cobra.Command{
		Use: "import FILE", Short: "create accounts from a CSV or JSON file, with their password hashes", Args: cmdutil.ArgsFromUsage,
		Long: userImportHelp, Example: "  holon user import users.csv --dry-run\n  holon user import users.json --column login=email --column role=ignore",
		RunE: func(c *cobra.Command, args []string) error {
			for name, field := range im.columns {
				if !slices.Contains(accountfile.Fields(), field) {
					return exit.UsageError(c, fmt.Sprintf("--column %s=%s must end with one of %s", name, field, strings.Join(accountfile.Fields(), ", ")))
				}
			}
			in := e.In
			if args[0] != "-" {
				f, err := os.Open(args[0])
				if err != nil {
					return exit.UsageError(c, err.Error())
				}
				defer func() { _ = f.Close() }() // the file was only read
				in, im.fileName = f, args[0]
			} else if in == nil || terminal.IsTerminal(in) {
				return exit.UsageError(c, "pipe the accounts in, or name a file")
			}
			node, err := finder.Find(c, e, finder.AnyNode)
			if err != nil {
				return err
			}
			im.node, im.stderr, im.progress = node, c.ErrOrStderr(), cmdutil.NewProgressPrinter(e, c.OutOrStdout(), batchesPerStatusLine)
			return im.run(c.Context(), in)
		},
	}
	c.Flags().BoolVar(&im.dryRun, "dry-run", false, "check every row, but store nothing")
	c.Flags().StringToStringVar(&im.columns, "column", nil, "`NAME=FIELD` reads a column as that field, and NAME=ignore leaves it out; repeat it for more")
	c.Flags().Func("encoding", "`NAME` of the file's encoding, such as windows-1251, if it is not UTF-8 or UTF-16", func(name string) (err error) {
		if im.encoding, err = htmlindex.Get(name); err != nil {
			return errors.New("use a name such as windows-1252, iso-8859-2, macintosh, shift_jis or gbk")
		}
		return nil
	})
	c.Flags().BoolVar(&im.dropHashes, "drop-unsupported-hashes", false, "import an account without a password if its hash is not supported")
	finder.AddFlags(c)
	return c
}

// accountImport sends the rows of a file to a node in batches, and reports the results.
type accountImport struct {
	fileName           string
	columns            map[string]string
	encoding           encoding.Encoding // nil without --encoding
	dryRun, dropHashes bool
	node               admin.Client
	progress           *cmdutil.ProgressPrinter
	stderr             io.Writer
	// batch includes the rows that the reader found bad, so that all bad rows are printed in the file's order. batchBytes is the size of
	// its accounts as JSON.
	batch      []accountfile.Row
	batchBytes int
	// total is the sum of the node's replies, and bad counts the bad rows.
	total user.MergeReply
	bad   int
}

func (im *accountImport) run(ctx context.Context, in io.Reader) error {
	notify := func(notice string) { im.warn("%s: %s", im.fileName, notice) }
	err := accountfile.ReadText(in, im.encoding, func(text io.Reader) error {
		return accountfile.Read(text, im.columns, notify, func(row accountfile.Row) error { return im.add(ctx, row) })
	})
	if err == nil {
		err = im.flush(ctx)
	}
	im.progress.ClearStatus()
	if t := im.total; t.Created+t.Existing > 0 {
		im.progress.Println(fmt.Sprintf("%s: %d completed, %d without a password, %d without their id, %d unverified, %d suspended%s",
			terminal.Plural(t.Created+t.Existing, "account", "accounts"), t.Completed, t.WithoutPassword, t.WithNewID, t.Unverified, t.Suspended,
			cmdutil.TextIf(t.Suspended == 0, " (not every export says who is banned)")))
	}
	notText, isNotText := errors.AsType[*textfile.EncodingError](err)
	switch {
	case err != nil && len(im.batch) > 0:
		return exit.Errorf("remove the cause and repeat the command, which creates no account twice",
			"%s is done only before line %d (%s): %v", im.fileName, im.batch[0].Line, im.summary(), err)
	case isNotText:
		return exit.Errorf("save the file as UTF-8 without NUL characters, or name its encoding, as in --encoding windows-1251",
			"%s:%d: the line is not text in %s, so nothing was imported", im.fileName, notText.Line, im.encodingName())
	case err != nil:
		return exit.Errorf("", "%s: %v", im.fileName, err)
	case im.bad > 0:
		return exit.Errorf("", "%s", im.summary())
	}
	im.progress.Println(im.summary())
	return nil
}

func (im *accountImport) encodingName() string {
	if im.encoding == nil {
		return "UTF-8"
	}
	name, _ := htmlindex.Name(im.encoding) // the encoding is from that index
	return name
}

// add appends a row to the batch. It sends the batch first if the row does not fit.
func (im *accountImport) add(ctx context.Context, row accountfile.Row) error {
	encoded, _ := json.Marshal(row.Account) // only a year after 9999 could fail, and the reader refuses it
	size := len(encoded) + len(",")
	if size > maxBatchBytes {
		row.Err = fmt.Errorf("the account has %d bytes, and the limit is %d", size, maxBatchBytes)
	}
	if len(im.batch) == user.MaxImport || im.batchBytes+size > maxBatchBytes {
		if err := im.flush(ctx); err != nil {
			return err
		}
	}
	im.batch, im.batchBytes = append(im.batch, row), im.batchBytes+size
	return nil
}

// flush sends the batch, prints its bad rows, and starts a new batch.
func (im *accountImport) flush(ctx context.Context) error {
	request := user.MergeRequest{ImportRequest: user.ImportRequest{DryRun: im.dryRun}, DropUnsupportedHashes: im.dropHashes}
	var sent []*accountfile.Row
	for i, row := range im.batch {
		if row.Err == nil {
			request.Accounts = append(request.Accounts, row.Account)
			sent = append(sent, &im.batch[i])
		}
	}
	var reply user.MergeReply
	if err := im.node.Post(ctx, "/user/merge", request, &reply); err != nil {
		return err
	}
	for i, row := range sent {
		if reason, refused := reply.Refused[i]; refused {
			row.Err = errors.New(reason)
		}
	}
	for _, row := range im.batch {
		if row.Err != nil {
			im.bad += 1 + row.Skipped
			im.warn("%s:%d: %v", im.fileName, row.Line, row.Err)
		}
	}
	im.total.Created += reply.Created
	im.total.Existing += reply.Existing
	im.total.Completed += reply.Completed
	im.total.WithNewID += reply.WithNewID
	im.total.WithoutPassword += reply.WithoutPassword
	im.total.Suspended += reply.Suspended
	im.total.Unverified += reply.Unverified
	im.batch = nil
	im.batchBytes = 0
	im.progress.SetStatus("so far: " + im.summary())
	return nil
}

// warn prints one line to standard error. On a terminal, that line would otherwise continue the status line.
func (im *accountImport) warn(format string, args ...any) {
	im.progress.ClearStatus()
	fmt.Fprintln(im.stderr, terminal.Printable(fmt.Sprintf(format, args...)))
}

func (im *accountImport) summary() string {
	format := "%d created, %d existed already, %s"
	if im.dryRun {
		format = "dry run: %d would be created, %d exist already, %s"
	}
	return fmt.Sprintf(format, im.total.Created, im.total.Existing, terminal.Plural(im.bad, "bad row", "bad rows"))
}
