package accounts

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/user"
)

func newSendReset(e program.Environment) *cobra.Command {
	return addressCommand(e, "send-reset", "send the owner of an account a link that sets a new password", "a reset link for %s (%s) is queued\n")
}

func newVerifyEmail(e program.Environment) *cobra.Command {
	return addressCommand(e, "verify", "mark the address of an account verified, and allow reset links to it", "%s (%s) is verified\n")
}

func newMailList(e program.Environment) *cobra.Command {
	t := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "mail", Short: "list the mails that wait or were given up, with their last error", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var queue user.MailQueue
			if err := t.Post(c, e, "/user/mail", user.ListMailRequest{}, &queue); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, queue)
			}
			return printMailQueue(c.OutOrStdout(), queue)
		},
	}
	t.AddFlags(c)
	output.AddFlag(c)
	return c
}

func printMailQueue(w io.Writer, queue user.MailQueue) error {
	if len(queue.Items) > 0 {
		t := terminal.NewTable("KIND", "TO", "QUEUED", "ATTEMPTS", "NEXT", "ERROR")
		for _, m := range queue.Items {
			next := "given up"
			if !m.NextAt.IsZero() {
				next = terminal.Timestamp(m.NextAt)
			}
			t.Row(string(m.Kind), m.To, terminal.Timestamp(m.QueuedAt), strconv.FormatInt(m.Attempts, 10), next, m.Error)
		}
		if err := t.Print(w); err != nil {
			return err
		}
	}
	more := cmdutil.TextIf(queue.Waiting+queue.GivenUp > int64(len(queue.Items)), fmt.Sprintf("; the newest %d are listed", len(queue.Items)))
	_, err := fmt.Fprintf(w, "%d waiting, %d given up%s\n", queue.Waiting, queue.GivenUp, more)
	return err
}
