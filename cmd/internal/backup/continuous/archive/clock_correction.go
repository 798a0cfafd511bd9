package archive

import (
	"context"
	"time"

	"holon/transport/formats"
)

// clockCorrectionFile is added to a generation that was written while the node's clock was ahead. Without this file, the generation
// would appear newer than its successor, and a restore would offer it.
const clockCorrectionFile = "ahead.json"

// clockCorrection is the content of clockCorrectionFile.
type clockCorrection struct {
	formats.Mark
	// Until is a time on the wrong clock. All rounds up to Until were really written before Ended, which is a time on the corrected
	// clock.
	Until time.Time `json:"until"`
	Ended time.Time `json:"ended"`
}

// lateUploadMargin allows for a round that was still being uploaded when its generation ended.
const lateUploadMargin = time.Second

// RecordClockCorrections writes a clockCorrectionFile to each ancestor of g whose last round has a time in the future. all is the
// result of [List].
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

// apply converts the time of a generation's last round to the corrected clock. It returns last unchanged if the generation has rounds
// after Until, or has no correction.
func (c clockCorrection) apply(last time.Time) time.Time {
	if last.After(c.Until) {
		return last
	}
	return c.Ended
}
