package store

import (
	"context"
	"time"

	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// guessRows implements core.GuessRows.
type guessRows struct{ q *db.Queries }

func (r guessRows) GuessMarks(ctx context.Context, names []string) (core.Marks, error) {
	var n [4]string
	copy(n[:], names)
	list, err := r.q.GuessMarks(ctx, db.GuessMarksParams{Name: n[0], Name_2: n[1], Name_3: n[2], Name_4: n[3]})
	out := make(core.Marks, len(list))
	for _, row := range list {
		out[row.Name] = fromMicros(row.EndsAt)
	}
	return out, err
}

func (r guessRows) PutGuessMark(ctx context.Context, name string, until time.Time) error {
	return r.q.PutGuessMark(ctx, db.PutGuessMarkParams{Name: name, EndsAt: micros(until)})
}

func (r guessRows) RemoveGuessMarks(ctx context.Context, before time.Time) error {
	return r.q.RemoveGuessMarks(ctx, micros(before))
}
