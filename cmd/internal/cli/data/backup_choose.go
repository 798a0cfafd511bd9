package data

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

// shelf is a continuous backup as a command has found it.
type shelf struct {
	*archive.Catalog
	address string
	// own are the generations that have the data of this data dir. They are known only without --from.
	own []archive.ID
	// others are the nodes whose backups were left out, because no --from names them.
	others []string
}

// catalog lists the continuous backup.
func (b *backupReader) catalog() (*shelf, error) {
	t, err := b.open(b.from)
	if err != nil {
		return nil, err
	}
	c, err := archive.Open(b.c.Context(), t, b.open)
	if err != nil {
		return nil, exit.Errorf("check the address and the settings backup.s3.*: holon config show", "%v", err)
	}
	s := &shelf{Catalog: c, address: t.String()}
	if b.from == "" {
		for _, module := range b.s.Program.Names() {
			note, _ := archive.ReadNote(b.s.Config.Data.Dir, module) // without it the command knows less, and asks
			if note.Generation != "" {
				s.own = append(s.own, note.Generation)
			} else {
				s.own = append(s.own, note.Follows...)
			}
		}
	}
	return s, nil
}

// owns reports whether a history is that of the data dir.
func (s *shelf) owns(h *archive.History) bool {
	return slices.ContainsFunc(h.Generations, func(g *archive.Generation) bool { return slices.Contains(s.own, g.ID) })
}

// histories returns at least one history. Without --from, they are those of the node that the settings or the data dir name.
func (b *backupReader) histories(only []string) (*shelf, []*archive.History, error) {
	s, err := b.catalog()
	if err != nil {
		return nil, nil, err
	}
	var nodes []string
	for _, id := range s.own {
		nodes = append(nodes, id.Node())
	}
	if name := b.s.Config.Name; b.from == "" && len(nodes) == 0 && name != "" {
		nodes = []string{name}
	}
	whose := ""
	if slices.Sort(nodes); len(nodes) > 0 {
		for _, g := range s.Generations {
			if node := g.ID.Node(); !slices.Contains(nodes, node) && !slices.Contains(s.others, node) {
				s.others = append(s.others, node)
			}
		}
		s.KeepNodes(nodes...)
		whose = " of node " + strings.Join(slices.Compact(nodes), " or ")
	}
	found, err := s.Histories(b.c.Context(), only)
	list := "holon backup ls --from " + terminal.ShellQuote(s.address)
	switch {
	case err != nil || len(found) > 0:
		return s, found, b.refused(err, nil, nil)
	case len(s.Generations) > 0:
		return nil, nil, exit.Errorf(list, "%s has no backup%s with %s", s.address, whose, strings.Join(only, " and "))
	case len(s.Unfinished) > 0:
		return nil, nil, exit.Errorf("if the node runs, wait: holon describe shows its backup", "%s has no backup%s yet: the first copy is not complete, or %s is missing in %s",
			s.address, whose, archive.GenerationFile, s.Unfinished[len(s.Unfinished)-1])
	}
	return nil, nil, exit.Errorf("check the address: it is backup.to, with or without /NODE", "%s has no backup%s", s.address, whose)
}

// chooseForRestore returns the instant to restore, or nil for the folder of holon backup. It does not choose between histories.
func (b *backupReader) chooseForRestore(only []string, replace bool) (*archive.Choice, error) {
	if b.isFolderBackup() {
		return nil, b.refuseAt()
	}
	s, found, err := b.histories(only)
	switch {
	case err != nil:
		return nil, err
	case len(found) > 1:
		return nil, b.askWhich(fmt.Sprintf("%s has %d backups, and restore does not choose between them", s.address, len(found)), found)
	case b.from == "" && replace && !s.owns(found[0]):
		return nil, b.askWhich(fmt.Sprintf("the backup in %s is not of the data in %s, so --replace needs --from", s.address, b.s.Config.Data.Dir), found)
	}
	choice, err := b.choose(found[0])
	if err != nil {
		return nil, err
	}
	for _, module := range choice.Later {
		node := choice.Generation.Left[module].To
		if address := choice.BackupOf(node, module); address != "" && slices.Contains(only, module) {
			return nil, exit.Errorf(b.retyped(address, b.at.Time), "%s was on node %s at that time, and this backup has only older data of it", module, node)
		}
	}
	return choice, nil
}

func (b *backupReader) refuseAt() error {
	if b.at.IsZero() {
		return nil
	}
	return exit.UsageError(b.c, "--at needs a continuous backup, and there is none in "+b.from)
}

func (b *backupReader) choose(h *archive.History) (*archive.Choice, error) {
	choice, err := h.Choose(b.c.Context(), b.at.Time)
	if err == nil && (choice.Newest || choice.Continued != "") && b.at.After(time.Now()) { // a typing error, or another time zone than was meant
		err = h.OutOfRange(b.c.Context(), b.at.Time)
	}
	if left, ok := errors.AsType[*archive.LeftError](err); ok && b.at.IsZero() {
		return left.Choice, nil // the node's move records can still be restored
	}
	return choice, b.refused(err, nil, nil)
}

// askWhich lists histories, each with the command that names it.
func (b *backupReader) askWhich(why string, found []*archive.History) error {
	next := "type the command of the one that you mean:"
	for _, h := range found {
		next += fmt.Sprintf("\n\n    %s\n      %s", b.summary(h), b.retyped(addressOf(h, found), b.at.Time))
	}
	if slices.ContainsFunc(found, func(h *archive.History) bool { return hasNamesake(h, found) }) {
		next += "\n\n    " + namesakeAdvice
	}
	return exit.Errorf(next, "%s", why)
}

const namesakeAdvice = "A node that starts on an empty disk begins a backup of its own, under the same name. After a loss you want the one that ends at the loss,\n" +
	"    which is older and larger as a rule. holon never deletes the other: delete its generations yourself when you are sure."

func hasNamesake(h *archive.History, all []*archive.History) bool {
	return slices.ContainsFunc(all, func(other *archive.History) bool { return other != h && other.Head().ID.Node() == h.Head().ID.Node() })
}

// addressOf returns the shortest --from that names only this history.
func addressOf(h *archive.History, all []*archive.History) string {
	address := h.Head().Address()
	if hasNamesake(h, all) || !strings.HasSuffix(address, string(h.Head().ID)) {
		return address
	}
	return strings.TrimSuffix(address, "/"+path.Base(address))
}

// summary has what tells one history from another.
func (b *backupReader) summary(h *archive.History) string {
	head := h.Head()
	span, err := head.Span(b.c.Context())
	var first time.Time
	if err == nil {
		first, _, err = h.Range(b.c.Context())
	}
	what := fmt.Sprintf("node %s with %s", head.ID.Node(), modulesIn(head, h.Left(head)))
	switch {
	case err != nil:
		return fmt.Sprintf("%s: %v", what, err)
	case span.Empty():
		return what + ": files are missing"
	}
	return fmt.Sprintf("%s: %s, from %s to %s (%s ago)", what, terminal.FormatBytes(span.Bytes), terminal.Timestamp(first), terminal.Timestamp(span.Last.At), terminal.Ago(span.Last.At, time.Now()))
}

func modulesIn(g *archive.Generation, left map[string]archive.Left) string {
	names := g.Modules()
	for i, module := range names {
		if l, ok := left[module]; ok {
			names[i] += " (moved to " + l.To + ")"
		}
	}
	return strings.Join(names, ", ")
}
