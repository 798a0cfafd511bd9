package accounts

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/user"
)

func newUserSendResetCommand(e program.CommandEnvironment) *cobra.Command {
	return newAccountCommand(e, "send-reset", "email a password reset link to the owner of an account", "a reset link for %s (%s) is queued\n")
}

func newUserVerifyCommand(e program.CommandEnvironment) *cobra.Command {
	return newAccountCommand(e, "verify", "mark an account's address as verified, which allows reset links to it", "%s (%s) is verified\n")
}

func newUserMailCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "mail", Short: "list queued and given-up emails, with their last error", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var queue user.MailQueue
			if err := finder.Post(c, e, "/user/mail", user.ListMailRequest{}, &queue); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, queue)
			}
			return writeMailQueue(c.OutOrStdout(), queue)
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

func newUserResendCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{AnyNode: true}
	c := &cobra.Command{
		Use: "resend [EMAIL]", Short: "send the given-up emails again, of one account or of all", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			var reply user.ResendMailReply
			if err := finder.Post(c, e, "/user/resend", user.ResendMailRequest{Email: strings.Join(args, "")}, &reply); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%d queued again; holon user mail lists those that still fail\n", reply.Queued)
			return err
		},
	}
	finder.AddFlags(c)
	return c
}

func writeMailQueue(w io.Writer, queue user.MailQueue) error {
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
