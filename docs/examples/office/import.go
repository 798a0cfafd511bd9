package office

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
)

// File is the input of an import. Each line is the number of an article.
type File struct {
	Name  string   `json:"name"`
	Lines []string `json:"lines"`
}

type item struct {
	File string `json:"file"`
	Line string `json:"line"`
}

// Import adds a file's articles, and returns the lines that it has skipped. Version 2 first has the file scanned.
var Import = steps.Flow[File]{Name: "office.import", Key: func(f File) string { return f.Name }, Version: 2}

// imports has the function and the steps of [Import].
type imports struct{ *Service }

func newImports(s *Service) *imports { return &imports{s} }

func (s *imports) importFile(r *steps.Run, f File) (skipped []string, err error) {
	if r.Version() >= 2 {
		if err := steps.Exec(r, "scan", s.scan, f.Name); err != nil {
			return nil, err
		}
	}
	for i, line := range f.Lines {
		err := steps.Exec(r, fmt.Sprint("add ", i), s.add, item{f.Name, line}, steps.Undo(s.remove), steps.ReturnError())
		if errors.Is(err, strconv.ErrSyntax) {
			skipped = append(skipped, line)
		} else if err != nil {
			return nil, err
		}
	}
	return skipped, nil
}

func (s *imports) scan(ctx context.Context, once contract.Once, file string) error {
	return s.provider(ctx, once, file+" scan")
}

func (s *imports) add(ctx context.Context, once contract.Once, i item) error {
	if _, err := strconv.Atoi(i.Line); err != nil {
		return events.Permanent(err)
	}
	return s.provider(ctx, once, i.File+" add "+i.Line)
}

func (s *imports) remove(ctx context.Context, once contract.Once, i item) error {
	return s.provider(ctx, once, i.File+" remove "+i.Line)
}
