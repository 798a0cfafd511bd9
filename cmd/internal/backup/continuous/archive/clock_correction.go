package archive

import (
	"context"
	"time"

	"holon/transport/formats"
)

// aheadFile marks a generation whose clock was ahead of that of a later one. Without the mark, it would seem to have gone on after
// that one, and a restore would offer it as the newer of the two.
const aheadFile = "ahead.json"

// ahead is the content of aheadFile.
type ahead struct {
	formats.Mark
	// Until is a time by the marked generation's clock. Its rounds up to then came before Ended, which is by the later clock.
	Until time.Time `json:"until"`
	Ended time.Time `json:"ended"`
}

// lateRound allows for an upload that was under way when its generation ended.
const lateRound = time.Second

// MarkAhead marks the generations that g follows and whose last round has a time in the future. all is what List returned.
func MarkAhead(ctx context.Context, all []*Generation, g *Generation) error {
	for _, old := range Ancestors(all, g) {
		if last := lastWritten(ctx, old); old.ahead.Until.IsZero() && time.Until(last) > lateRound {
			if err := old.create(ctx, aheadFile, ahead{Mark: g.Mark, Until: last.Add(lateRound), Ended: g.Began}); err != nil {
				return err
			}
		}
	}
	return nil
}

// correct returns the time of a generation's last round by the later clock. The mark does not count if the generation has gone on.
func (a ahead) correct(last time.Time) time.Time {
	if last.After(a.Until) {
		return last
	}
	return a.Ended
}
