package cmdutil

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// HelpWidth is the maximum number of columns of a line of help.
const HelpWidth = 100

// flagSectionsKey names the cobra annotation that groups a command's flags under headings in the help. Each line of the annotation is
// a heading with its flag patterns, such as "Backup flags: backup-to backup-*". A flag is listed under the first heading that matches
// it.
const flagSectionsKey = "flag sections"

// commandOrderKey names the cobra annotation that lists a command's subcommands in the order of the help. Each name stands between spaces.
const commandOrderKey = "command order"

// AddSubcommands adds subcommands to parent. The help lists them in the order in which they are added.
func AddSubcommands(parent *cobra.Command, subcommands ...*cobra.Command) {
	if parent.Annotations == nil {
		parent.Annotations = make(map[string]string)
	}
	for _, c := range subcommands {
		parent.AddCommand(c)
		parent.Annotations[commandOrderKey] += " " + c.Name() + " "
	}
}

// SortSubcommandsForHelp sorts the subcommands of c as the help should list them. Adding another subcommand undoes the sorting.
//
// Cobra sorts by name by default. Turning that off is a global setting, which would also affect other cobra commands in a program that
// imports holon.
func SortSubcommandsForHelp(c *cobra.Command) {
	position := func(child *cobra.Command) int {
		return strings.LastIndex(c.Annotations[commandOrderKey], " "+child.Name()+" ")
	}
	slices.SortStableFunc(c.Commands(), func(a, b *cobra.Command) int { return position(a) - position(b) })
}

// FlagSection is a heading in the help of a command, with the flags below it.
type FlagSection struct {
	Title string
	Flags *pflag.FlagSet
}

// FlagSections groups a command's visible flags by their heading in the help. Flags without a heading go into a last section, titled
// "Flags" or "Other flags".
func FlagSections(c *cobra.Command) (sections []FlagSection) {
	layout := "Flags: *"
	if declared := c.Annotations[flagSectionsKey]; declared != "" {
		layout = declared + "\nOther flags: *"
	}
	listed := make(map[string]bool)
	for line := range strings.Lines(layout) {
		title, patterns, _ := strings.Cut(line, ":")
		flags := new(pflag.FlagSet) // keeps the order in which flags are added
		for pattern := range strings.FieldsSeq(patterns) {
			c.Flags().VisitAll(func(f *pflag.Flag) {
				prefix, isPrefix := strings.CutSuffix(pattern, "*")
				if !listed[f.Name] && (f.Name == pattern || isPrefix && strings.HasPrefix(f.Name, prefix)) {
					listed[f.Name] = true
					flags.AddFlag(f)
				}
			})
		}
		if flags.HasAvailableFlags() {
			sections = append(sections, FlagSection{title, flags})
		}
	}
	return sections
}

var (
	// emptyHeading matches a heading without commands. Cobra prints one even if all commands of the group are hidden.
	emptyHeading = regexp.MustCompile(`(?m)^\S.*:\n\n`)
	// firstColumn matches the left column of an indented help line, such as a flag's name before its description. In a line without
	// columns, it matches the first word.
	firstColumn = regexp.MustCompile(`^\s+\S.{0,76}?  +|^\s+\S+ |^`)
	// notProseLine matches a line that is empty, indented or an item of a list.
	notProseLine = regexp.MustCompile(`^($|\s|[-*] )`)
)

// PrintHelp prints cobra's help of a command, with the flags in sections and all text wrapped at [HelpWidth].
func PrintHelp(c *cobra.Command, _ []string) {
	var flags []string
	for _, s := range FlagSections(c) {
		flags = append(flags, s.Title+":\n"+s.Flags.FlagUsagesWrapped(HelpWidth))
	}
	SortSubcommandsForHelp(c)
	usage := emptyHeading.ReplaceAllString(c.UsageString(), "")
	usage = strings.Replace(usage, "Flags:\n"+c.LocalFlags().FlagUsages(), strings.Join(flags, "\n"), 1)
	usage = strings.Replace(usage, c.Example, wrapText(c.Example, ` \`), 1)
	if about := strings.TrimSpace(cmp.Or(c.Long, c.Short)); about != "" {
		usage = about + "\n\n" + usage
	}
	fmt.Fprint(c.OutOrStdout(), wrapText(usage, ""))
}

// wrapText wraps help text at [HelpWidth] columns. It treats three kinds of lines differently:
//   - Prose is rewrapped as a whole paragraph.
//   - An indented line with two columns continues in its right column.
//   - Any other indented line gets the continuation string at each break, such as a backslash for a shell command.
func wrapText(text, continuation string) string {
	isProse := func(line string) bool { return !notProseLine.MatchString(line) }
	var wrapped []string
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		for ; continuation == "" && len(line) > HelpWidth && isProse(line) && i+1 < len(lines) && isProse(lines[i+1]); i++ {
			line += " " + lines[i+1]
		}
		column, mark := firstColumn.FindString(line), continuation
		if len(line) <= HelpWidth || strings.HasSuffix(column, "  ") {
			mark = ""
		}
		wrapped = append(wrapped, strings.Join(WrapLine(line, HelpWidth-len(mark), len(column)), mark+"\n"))
	}
	return strings.Join(wrapped, "\n")
}

// WrapLine breaks a line between words, so that each part fits into width. It indents all parts but the first. A width of 0 means no limit.
func WrapLine(line string, width, indent int) (parts []string) {
	for width > 0 && len(line) > width {
		space := strings.LastIndexByte(line[:width+1], ' ')
		if space <= indent {
			break
		}
		parts, line = append(parts, strings.TrimRight(line[:space], " ")), strings.Repeat(" ", indent)+strings.TrimLeft(line[space:], " ")
	}
	return append(parts, line)
}
