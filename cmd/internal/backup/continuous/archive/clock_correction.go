package archive

import (
	"context"
	"time"

	"holon/transport/formats"
)

// clockCorrectionFile marks a generation (a full copy plus later changes) that was written while the node's clock was ahead. Without this
// file, that generation would appear newer than its successor, and a restore would offer it.
const clockCorrectionFile = "ahead.json"

// clockCorrection records when a generation really ended, if the node's clock was ahead while the generation was written. It is stored in
// clockCorrectionFile.
type clockCorrection struct {
	formats.Mark
	// Until is a time on the clock that was ahead. All changes with a timestamp up to Until were really written before Ended, which is
	// a time on the corrected clock.
	Until time.Time `json:"until"`
	Ended time.Time `json:"ended"`
}

// lateUploadMargin allows for an upload that was still in progress when its generation ended.
const lateUploadMargin = time.Second

// RecordClockCorrections marks the generations that were written while the clock was ahead. It adds a clockCorrectionFile to each
// generation that precedes g and ends in the future. all is the result of [ListGenerations].
func RecordClockCorrections(ctx context.Context, all []*Generation, g *Generation) error {
	for _, old := range ancestors(all, g) {
		if last := lastUploadTime(ctx, old); old.clockCorrection.Until.IsZero() && time.Until(last) > lateUploadMargin {
			if err := old.createFile(ctx, clockCorrectionFile, clockCorrection{Mark: g.Mark, Until: last.Add(lateUploadMargin), Ended: g.Began}); err != nil {
				return err
			}
		}
	}
	return nil
}

// correctTime converts the time of a generation's last upload to the corrected clock. It returns last unchanged if last is after Until,
// or if the correction is zero.
func (c clockCorrection) correctTime(last time.Time) time.Time {
	if last.After(c.Until) {
		return last
	}
	return c.Ended
}
