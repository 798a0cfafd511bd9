package operate

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/trust"
)

// TokenList is what token ls and token revoke print as JSON.
type TokenList struct {
	Items []TokenItem `json:"items"`
}

// TokenItem is a token without its secret.
type TokenItem struct {
	trust.TokenInfo
	// Warning says how a long-lived token is about to end.
	Warning string `json:"warning,omitempty"`
}

func tokenListOf(tokens []trust.TokenInfo) TokenList {
	l := TokenList{Items: []TokenItem{}}
	for _, t := range tokens {
		l.Items = append(l.Items, TokenItem{t, credentials.TokenWarning(t, time.Now())})
	}
	return l
}

// tokensOf returns the tokens of a data dir, which must have the key of the authority.
func tokensOf(dir string) ([]trust.TokenInfo, error) {
	a, err := signing(dir)
	if err != nil {
		return nil, err
	}
	return credentials.InvitationsOf(dir).List(a, time.Now())
}

// tokensHere returns the data dir of a command, and its tokens.
func tokensHere(c *cobra.Command, e program.Environment) (dir string, tokens []trust.TokenInfo, err error) {
	s, err := settings.Load(c, e)
	if err != nil {
		return "", nil, err
	}
	if err := withoutSecret(c, s, "needs no tokens", joinBySecret); err != nil {
		return "", nil, err
	}
	tokens, err = tokensOf(s.Config.Data.Dir)
	return s.Config.Data.Dir, tokens, err
}

func newTokenList(e program.Environment) *cobra.Command {
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "ls", Short: "list the tokens with their state, uses and expiry",
		Long: "ls lists the tokens that were made in this data dir, the oldest first, also those that have ended in the last 30 days.\n" +
			"It cannot show the tokens themselves: the data dir does not have them.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, tokens, err := tokensHere(c, e)
			if err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, tokenListOf(tokens))
			}
			return tokenListOf(tokens).writeTo(c.OutOrStdout())
		},
	}
	cmdutil.AddDataDirFlags(c)
	output.AddFlag(c)
	return c
}

func (l TokenList) writeTo(w io.Writer) error {
	if len(l.Items) == 0 {
		_, err := fmt.Fprintln(w, "no tokens\n  → create one with: holon token create -m MODULES")
		return err
	}
	table, warnings := terminal.NewTable("ID", "STATE", "MODULES", "OPERATOR", "USED", "CREATED", "UNTIL"), ""
	for _, t := range l.Items {
		operator := "no"
		if t.Operator {
			operator = "yes"
		}
		table.Row(t.ID, t.State, strings.Join(t.Modules, ","), operator, fmt.Sprintf("%d of %d", t.Used, t.Uses),
			t.Created.UTC().Format(time.RFC3339), t.Until.UTC().Format(time.RFC3339))
		if t.Warning != "" {
			warnings += "!! " + t.Warning + "\n"
		}
	}
	if err := table.Print(w); err != nil {
		return err
	}
	_, err := io.WriteString(w, warnings)
	return err
}

func newTokenRevoke(e program.Environment) *cobra.Command {
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "revoke ID...", Short: "end tokens now; nodes that have joined with them stay",
		Long: "revoke ends tokens at once. Name each by the id that holon token ls shows, or by the token itself.\n" +
			"Nodes that have joined keep their certificates: holon cluster remove locks them out.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			dir, tokens, err := tokensHere(c, e)
			if err != nil {
				return err
			}
			ids, err := tokenIDs(args, tokens, dir)
			if err != nil {
				return err
			}
			if tokens, err = revoke(dir, ids); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, tokenListOf(tokens))
			}
			var out strings.Builder
			for _, t := range tokens {
				fmt.Fprintf(&out, "token %s is revoked\n", t.ID)
				if t.Used > 0 {
					fmt.Fprintf(&out, "  %s joined with it, and may stay: holon cluster remove NODE locks one out\n", terminal.Plural(t.Used, "node has", "nodes have"))
				}
			}
			_, err = io.WriteString(c.OutOrStdout(), out.String())
			return err
		},
	}
	cmdutil.AddDataDirFlags(c)
	output.AddFlag(c)
	return c
}

// tokenIDs checks all arguments before one is revoked. Its error does not repeat one, which may be a part of a token.
func tokenIDs(args []string, tokens []trust.TokenInfo, dir string) (ids []string, err error) {
	for i, id := range args {
		if token, err := trust.ParseToken(id); err == nil {
			id = token.ID()
		}
		if !slices.ContainsFunc(tokens, func(t trust.TokenInfo) bool { return t.ID == id }) {
			return nil, exit.Errorf("holon token ls shows the ids", "nothing was revoked: argument %d is not a token of %s, nor the id of one", i+1, dir)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// revoke ends tokens, and returns them as they are then.
func revoke(dir string, ids []string) ([]trust.TokenInfo, error) {
	for _, id := range ids {
		if err := credentials.InvitationsOf(dir).Revoke(id, time.Now()); err != nil {
			return nil, fmt.Errorf("revoke token %s: %w", id, err)
		}
	}
	if err := auditTokens(dir, "token revoked", ids...); err != nil {
		return nil, err
	}
	tokens, err := tokensOf(dir)
	return slices.DeleteFunc(tokens, func(t trust.TokenInfo) bool { return !slices.Contains(ids, t.ID) }), err
}

// auditTokens records what has happened to tokens.
func auditTokens(dir, what string, ids ...string) error {
	for _, id := range ids {
		if err := credentials.AuditToken(dir, what, id); err != nil {
			return fmt.Errorf("%s, but not recorded: %w", what, err)
		}
	}
	return giveToOwner(dir)
}

// tokensEnded records the tokens that were valid before a new authority and are not any more, and returns lines that list them.
func tokensEnded(dir string, before []trust.TokenInfo) (string, error) {
	after, err := tokensOf(dir)
	if err != nil {
		return "", err
	}
	var lines strings.Builder
	for _, t := range before {
		gone := func(now trust.TokenInfo) bool { return now.ID == t.ID && now.State != trust.TokenValid }
		if t.State != trust.TokenValid || !slices.ContainsFunc(after, gone) {
			continue
		}
		if err := auditTokens(dir, "token ended by a new authority", t.ID); err != nil {
			return "", err
		}
		fmt.Fprintf(&lines, "  %s for %s, which had %d of %d uses left until %s\n",
			t.ID, strings.Join(t.Modules, ","), t.Uses-t.Used, t.Uses, t.Until.UTC().Format(time.RFC3339))
	}
	if lines.Len() == 0 {
		return "", nil
	}
	return "These tokens have ended; replace them wherever nodes start with them (holon token create):\n" + lines.String(), nil
}
