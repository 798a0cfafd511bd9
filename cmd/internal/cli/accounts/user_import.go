package accounts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"holon/cmd/internal/accountfile"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
)

const (
	// maxBatchBytes is the admin port's limit for a request body, less the JSON around the accounts.
	maxBatchBytes = 64<<10 - len(`{"accounts":[],"dry_run":true}`+"\n")
	// batchesPerStatusLine gives a pipe or a log file one line of progress for about 10,000 accounts.
	batchesPerStatusLine = 30
)

const userImportHelp = `import creates accounts from a CSV or JSON Lines file, or from standard input if FILE is -. It sends no mail and changes no existing account, so you can repeat it. It names each bad row, imports the other rows, and then exits with code 1.

Only the column email is required. Usual names such as user_id, encrypted_password and date_joined work too. Start with --dry-run, which also names the columns that are ignored.

  id              letters, digits, - and _; by default a new ID
  email           the address
  name            or first_name and last_name
  password_hash   bcrypt or Argon2; without it, the owner resets the password
  email_verified  true, false, or the time of the verification
  roles           separated by commas, semicolons or spaces
  created_at      2024-12-31, 2024-12-31 23:59:00 (UTC), RFC 3339 or Unix time`

func newUserImportCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	im := accountImport{fileName: "stdin"}
	c := &cobra.Command{
		Use: "import FILE", Short: "create accounts from a CSV or JSON Lines file, with their password hashes", Args: cmdutil.ArgsFromUsage,
		Long: userImportHelp, Example: "  holon user import users.csv --dry-run\n  jq -c '.[]' users.json | holon user import -",
		RunE: func(c *cobra.Command, args []string) error {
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
	finder.AddFlags(c)
	return c
}

// accountImport sends the rows of a file to a node in batches, and reports the results.
type accountImport struct {
	fileName string
	dryRun   bool
	node     admin.Client
	progress *cmdutil.ProgressPrinter
	stderr   io.Writer
	// batch includes the rows that the reader found bad, so that all bad rows are printed in the file's order. batchBytes is the size of
	// its accounts as JSON.
	batch                  []accountfile.Row
	batchBytes             int
	created, existing, bad int
}

func (im *accountImport) run(ctx context.Context, in io.Reader) error {
	notify := func(notice string) { im.warn("%s: %s", im.fileName, notice) }
	err := accountfile.Read(in, notify, func(row accountfile.Row) error { return im.add(ctx, row) })
	if err == nil {
		err = im.flush(ctx)
	}
	im.progress.ClearStatus()
	switch {
	case err != nil && len(im.batch) > 0:
		return exit.Errorf("remove the cause and repeat the command, which skips the accounts that exist",
			"%s is done only before line %d (%s): %v", im.fileName, im.batch[0].Line, im.summary(), err)
	case err != nil:
		return exit.Errorf("", "%s: %v", im.fileName, err)
	case im.bad > 0:
		return exit.Errorf("", "%s", im.summary())
	}
	im.progress.Println(im.summary())
	return nil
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
	request, reply := user.ImportRequest{DryRun: im.dryRun}, user.ImportReply{}
	var sent []*accountfile.Row
	for i, row := range im.batch {
		if row.Err == nil {
			request.Accounts, sent = append(request.Accounts, row.Account), append(sent, &im.batch[i])
		}
	}
	if err := im.node.Post(ctx, "/user/import", request, &reply); err != nil {
		return err
	}
	for i, row := range sent {
		if reason, refused := reply.Refused[i]; refused {
			row.Err = errors.New(reason)
		}
	}
	for _, row := range im.batch {
		if row.Err != nil {
			im.bad++
			im.warn("%s:%d: %v", im.fileName, row.Line, row.Err)
		}
	}
	im.created, im.existing, im.batch, im.batchBytes = im.created+reply.Created, im.existing+reply.Existing, nil, 0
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
	return fmt.Sprintf(format, im.created, im.existing, terminal.Plural(im.bad, "bad row", "bad rows"))
}
