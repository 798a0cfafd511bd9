package archive

import (
	"context"
	"time"

	"holon/transport/formats"
)

// clockCorrectionFile marks a generation whose clock was ahead of that of a later one. Without the mark, it would seem to have gone on after
// that one, and a restore would offer it as the newer of the two.
const clockCorrectionFile = "ahead.json"

// clockCorrection is the content of clockCorrectionFile.
type clockCorrection struct {
	formats.Mark
	// Until is a time by the marked generation's clock. Its rounds up to then came before Ended, which is by the later clock.
	Until time.Time `json:"until"`
	Ended time.Time `json:"ended"`
}

// lateUploadMargin allows for an upload that was under way when its generation ended.
const lateUploadMargin = time.Second

// RecordClockCorrections marks the generations that g follows and whose last round has a time in the future. all is what List returned.
func RecordClockCorrections(ctx context.Context, all []*Generation, g *Generation) error {
	for _, old := range ancestors(all, g) {
		if last := lastRoundTime(ctx, old); old.clockCorrection.Until.IsZero() && time.Until(last) > lateUploadMargin {
			if err := old.createFile(ctx, clockCorrectionFile, clockCorrection{Mark: g.Mark, Until: last.Add(lateUploadMargin), Ended: g.Began}); err != nil {
				return err
			}
		}
	}
	return nil
}

// apply returns the time of a generation's last round by the later clock. The mark does not count if the generation has gone on.
func (c clockCorrection) apply(last time.Time) time.Time {
	if last.After(c.Until) {
		return last
	}
	return c.Ended
}
